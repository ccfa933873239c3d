"""`Keys`, which says where a backup's keys are, and the API's restore drill."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from os import PathLike
from pathlib import Path

from bao_backup.api.operation import OnProgress, operation
from bao_backup.core.drill.canary import parse_canary
from bao_backup.core.drill.result import DrillResult
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.executor.keys.source import KeySource
from bao_backup.executor.targets.selected import SelectedBackups
from bao_backup.executor.tasks.drill import DrillRequest
from bao_backup.executor.tasks.table import DRILL
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.verify.source import SnapshotSource
from bao_backup.host.file_names import absolute_unless_secret


@dataclass(frozen=True, kw_only=True)
class Keys:
    """Where the keys of a backup are. Give one of `unseal_keys`, `static_key`, `transit` and `kms`."""

    #: A file or a folder, as for `--unseal-keys`.
    unseal_keys: Path | None = None
    static_key: Path | None = None
    #: The URL of a transit key, the file with a token for it, and the CA of its server.
    transit: str = ""
    transit_token: Path | None = None
    transit_ca: Path | None = None
    #: The key in a cloud's key service, and the service's address where it is not the vendor's.
    kms: str = ""
    kms_endpoint: str = ""
    #: Path of a sealable namespace -> the file with its unseal keys.
    namespace_keys: Mapping[str, Path] = field(default_factory=dict)


def drill(
    selected: SelectedBackups,
    key: str,
    keys: Keys | None,
    canaries: Sequence[str],
    server_binary: Path | None,
    progress: OnProgress | None,
) -> DrillResult:
    """Drill the backup that `key` names."""
    if isinstance(canaries, str):
        raise ConfigurationError("read the canaries", "expected a list of paths, not one string", hint="")

    def source(context: RunContext) -> SnapshotSource:
        copy = selected.without_failover(selected.find_backup_or_foreign(key, context.reporter)).current
        return copy.open(context._replace(identities=selected.identities))

    parsed_canaries = tuple(parse_canary(text) for text in canaries)
    key_source = None if keys is None else build_key_source(keys)
    request = DrillRequest(source, selected, server_binary, key_source, parsed_canaries)
    with operation(progress) as context:
        return DRILL.run(request, context)


def _key_location(file: object) -> str:
    """Return a key file's absolute path for a `KeySource`. "-" names a file here: the API never prompts."""
    if not isinstance(file, str | PathLike):
        why = f"expected the path of a file, but got {type(file).__name__}"
        raise ConfigurationError("read the unseal keys", why, hint="write the keys into a file, one per line")
    return str(Path(file).absolute()) if str(file) == "-" else absolute_unless_secret(Path(file))


def build_key_source(keys: Keys) -> KeySource:
    """Convert the API's `Keys` into the executor's `KeySource`."""
    return KeySource(
        unseal_keys=(_key_location(keys.unseal_keys),) if keys.unseal_keys else (),
        static_key=(keys.static_key,) if keys.static_key else (),
        transit=(keys.transit,) if keys.transit else (),
        transit_token=keys.transit_token,
        transit_ca=keys.transit_ca,
        kms=(keys.kms,) if keys.kms else (),
        kms_endpoint=keys.kms_endpoint or None,
        namespaces=tuple(
            (path.strip("/"), _key_location(file)) for path, file in keys.namespace_keys.items()
        ),
    )
