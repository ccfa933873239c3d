"""The record that describes a provider."""

from collections.abc import Mapping
from typing import NamedTuple


class StoreTraits(NamedTuple):
    """The behaviour of a store that the `Store` port leaves open."""

    #: Whether exactly one of two concurrent `create` calls for a key succeeds.
    exclusive_create: bool = True
    #: Whether `sweep` finds abandoned uploads. Otherwise the store removes them itself.
    sweeps: bool = True
    #: Whether uploads are split into parts of `part_size`, with up to `concurrency` in flight.
    parts: bool = False
    #: Whether an aborted upload's data is removed immediately. Otherwise it is invisible until the store
    #: removes it.
    aborts: bool = True
    #: Keys that match this regular expression are rejected, because the store would alter them.
    altered_key_pattern: str = ""
    #: Whether the store may refuse to delete a locked object. Otherwise it hides it behind a delete marker.
    lock_blocks_deletion: bool = False
    #: Whether `exempt` sets an object hold, which blocks the object's deletion. Otherwise it changes a tag.
    exempts_by_hold: bool = False
    #: Whether `describe` can ever return the lifecycle rules.
    reports_lifecycle_rules: bool = True


class ProviderFacts(NamedTuple):
    """The static description of a storage provider."""

    #: The scheme of a target's URL, and the URL's syntax as shown to users.
    scheme: str
    url: str
    #: Option of a target's URL -> the field of `spec.backup.target` that it sets.
    url_options: Mapping[str, str]
    #: Fields of a target that no other provider has.
    exclusive_fields: tuple[str, ...]
    #: Fields of a target that determine where its backups are.
    location_fields: tuple[str, ...] = ("endpoint", "bucket")
    #: Fields of a target that the provider does not support, with the reason.
    unsupported_fields: Mapping[str, str] = {}
    #: Storage classes whose objects must be thawed before they can be read.
    archive_classes: frozenset[str] = frozenset()
    #: Name of a credential -> its spellings, in a Secret and in the environment.
    credentials: Mapping[str, tuple[str, ...]] = {}
    #: The static credentials that `init` prompts for.
    prompted_credentials: tuple[str, ...] = ()
    #: Patterns of the variables that configure the cloud's identities. Documents may set them for runs.
    variables: tuple[str, ...] = ()
    #: The addresses and ports of the cloud's metadata services, from its documentation.
    metadata_services: tuple[tuple[str, int], ...] = ()
    #: The method by which the cloud's identities log in to OpenBao and Vault.
    login_method: str = ""
    #: Annotations of a ServiceAccount by which the cloud gives its pods an identity.
    identity_annotations: tuple[str, ...] = ()
    #: Whether backups go over the network into a bucket, rather than into a folder.
    remote: bool = True
    traits: StoreTraits = StoreTraits()
