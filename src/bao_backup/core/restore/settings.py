"""The settings of one restore, passed to the executor as one JSON document in `RESTORE_CONFIG`.

`CLUSTER_NAMESPACE`, `CLUSTER_NAME` and `RESTORE_KEY` are also set, for users who inspect the Job. None of
these variables contains a secret, only paths to files that do.
"""

from collections.abc import Iterable, Mapping

from bao_backup.core.documents.auth import ServerAccess
from bao_backup.core.documents.signing import TrustedKey
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.snapshot.inventory_diff import DEFAULT_DROP_PERCENT
from bao_backup.core.storage.settings import CredentialFiles
from bao_backup.core.values import Moment, Value
from bao_backup.core.wire_format import decode_settings, encode_settings

RESTORE_CONFIG_VARIABLE = "RESTORE_CONFIG"
#: In seconds: one minute less than the four hours of `spec.activeDeadlineSeconds`.
DEFAULT_DEADLINE = 4 * 3600 - 60


class BackupLocation(Value, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """One cluster's folder in one store, with the paths of the credentials."""

    target: Target
    credentials: CredentialFiles = CredentialFiles()
    #: `<pathPrefix>/<namespace>/<cluster>`
    prefix: str


class OtherSource(Value, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A secondary target that may have the backup."""

    name: str
    location: BackupLocation
    #: Whether it is a fallback target, whose backups `latest` and `before` may also select.
    fallback: bool = False
    #: Whether the document has no retention for it, as in a safe. Command line only.
    keeps_everything: bool = False

    @property
    def is_mounted_in_job(self) -> bool:
        """Whether a restore Job gets access to this target.

        Remote targets always qualify. A target on a volume qualifies only if it is a fallback, because a
        volume that cannot be mounted keeps the pod from starting.
        """
        return self.fallback or self.location.target.provider.facts.remote


def fallback_locations(sources: Iterable[OtherSource]) -> tuple[BackupLocation, ...]:
    """Return the locations of the fallback targets in `sources`."""
    return tuple(source.location for source in sources if source.fallback)


class OwnBackups(Value, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """Where the overwritten cluster's next backup will be stored, and how it will be checked."""

    location: BackupLocation
    #: `inventoryDropPercent`
    drop_percent: int = DEFAULT_DROP_PERCENT
    #: The file with the key that signs attestations. Empty: they are not signed.
    signing_key: str = ""
    #: The locations used while `location` is down. In each, a backup is compared with its predecessor there.
    fallbacks: tuple[BackupLocation, ...] = ()
    #: The target that --target-name selects. Command line only.
    named: BackupLocation | None = None


class BackupChoice(Value, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """Selects a backup by key, latest, before or file, with the values that it must have."""

    key: str = ""
    latest: bool = False
    before: Moment | None = None
    #: A snapshot in a file on this machine.
    file: str = ""
    #: SHA-256, lower-case hex; empty for any.
    sha256: str = ""
    size: int | None = None
    cluster_id: str = ""
    version: str = ""


class RestoreSettings(Value, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """All settings of a restore. Contains no secrets."""

    #: The cluster that is overwritten, and the uid of its document.
    namespace: str
    name: str
    uid: str = ""
    #: The OpenBaoRestore's name. Empty for a restore by command.
    restore: str = ""
    #: When the document was accepted. None for a restore by command. The name of the safety backup contains
    #: it, so that a second start of the same run (Kubernetes may start a pod twice) finds the existing one.
    accepted: Moment | None = None
    bao: ServerAccess
    #: Further logins to these servers, to compare their data if the restore has erased its own. Command line
    #: only.
    other_logins: tuple[ServerAccess, ...] = ()
    #: The one of them that restores if the login of `bao` may not. Only for a person who confirms.
    shell_login: ServerAccess | None = None
    choice: BackupChoice
    #: The location of the backup. None: a file on this machine.
    source: BackupLocation | None = None
    other_sources: tuple[OtherSource, ...] = ()
    #: Whether nobody sees the proposal before the restore begins. A Job sets it only with other sources.
    unattended: bool = False
    force: bool = False
    #: Whether the servers are new, and the restore initialises one of them. It uses no login (`bao.auth`),
    #: makes no safety backup, and ignores `accept_other_keys` and `follow_leader`.
    initialize: bool = False
    #: With `initialize`: the document's addresses that options replace. No server there may be initialised.
    former_addresses: tuple[str, ...] = ()
    #: Whether to restore even if the cluster needs other unseal keys afterwards.
    accept_other_keys: bool = False
    #: Whether the snapshot may go to the address that the leader advertises, if the given one is a balancer.
    follow_leader: bool = False
    #: The location of the safety backup. None: there is none.
    safety: BackupLocation | None = None
    #: The file with the key that signs the safety backup; empty: it is not signed.
    signing_key: str = ""
    #: Set by a command that has the cluster's document. See `own_backups`.
    own: OwnBackups | None = None
    #: Files or folders with the private keys that decrypt backups.
    identities: tuple[str, ...] = ()
    #: With any key here, only a backup that one of them signed is restored.
    trusted_keys: tuple[TrustedKey, ...] = ()
    #: The source's schedule and its time zone, to warn of an old `latest`. Command line only.
    schedule: tuple[str, str] | None = None
    deadline_seconds: float = DEFAULT_DEADLINE

    @property
    def logins(self) -> tuple[ServerAccess, ...]:
        """The login of `bao`, then the other ones."""
        return (self.bao, *(login for login in self.other_logins if login != self.bao))

    @property
    def own_backups(self) -> OwnBackups | None:
        """The overwritten cluster's own backup folder, or None if it is unknown.

        Uses `own` if set. Otherwise uses the location of the safety backup or of the source, provided that
        its prefix names this cluster.
        """
        location = self.safety or self.source
        if self.own or location is None or location.prefix.split("/")[-2:] != [self.namespace, self.name]:
            return self.own
        # `other_sources` belong to the backup's cluster, which need not be the overwritten one.
        fallbacks: tuple[BackupLocation, ...] = ()
        if self.source and (self.source.target, self.source.prefix) == (location.target, location.prefix):
            fallbacks = fallback_locations(self.other_sources)
        return OwnBackups(location=location, signing_key=self.signing_key, fallbacks=fallbacks)


def to_environment(settings: RestoreSettings) -> dict[str, str]:
    """Encode the settings as environment variables for an executor."""
    return {
        "CLUSTER_NAMESPACE": settings.namespace,
        "CLUSTER_NAME": settings.name,
        "RESTORE_KEY": settings.choice.key,
        RESTORE_CONFIG_VARIABLE: encode_settings(settings),
    }


def from_environment(environment: Mapping[str, str]) -> RestoreSettings:
    """Decode the settings of a restore from environment variables.

    Raises ConfigurationError if they are missing or invalid.
    """
    text = environment.get(RESTORE_CONFIG_VARIABLE, "").strip()
    if not text:
        hint = "set it, or use --config FILE"
        raise ConfigurationError("read the environment", f"{RESTORE_CONFIG_VARIABLE} is not set", hint=hint)
    return decode_settings(RESTORE_CONFIG_VARIABLE, text, RestoreSettings)
