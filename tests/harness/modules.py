"""Records which modules a real process and each of its child processes have imported."""

import json
import os
from pathlib import Path

#: The packages and modules that handle unseal keys or decrypt a snapshot's records.
DECRYPTING = (
    "bao_backup.core.barrier",
    "bao_backup.flows.barrier",
    "bao_backup.executor.keys",
    "bao_backup.adapters.keys.aes_gcm",
)
#: The clients of the clouds' key services. AWS's is botocore, which stores use, too.
KEY_SERVICE_LIBRARIES = ("azure.keyvault.keys.crypto", "google.cloud.kms", "google.protobuf", "grpc")
#: A script that fails unless an installation can load the library of each key service.
LOAD_KEY_SERVICES = """
from bao_backup.adapters.keys.key_services import open_azure, open_google
from botocore.session import Session

Session().get_service_model("kms").operation_model("Decrypt")
open_google("projects/p/locations/l/keyRings/r/cryptoKeys/k", "")
open_azure("https://127.0.0.1:9/keys/k", "")
"""
_AT_EXIT = """
import atexit, json, os, sys

@atexit.register
def record():
    with open(os.path.join(os.path.dirname(__file__), f"{os.getpid()}.json"), "w") as file:
        json.dump([sys.argv[1:2], sorted(sys.modules)], file)
"""


class ModuleRecorder:
    """Records `sys.modules` at the exit of each process that is started with `variables`.

    This does not work for processes started through `forks`, which skip Python's start-up.
    """

    def __init__(self, folder: Path) -> None:
        folder.mkdir()
        (folder / "sitecustomize.py").write_text(_AT_EXIT)
        self._folder = folder
        inherited = filter(None, [os.environ.get("PYTHONPATH")])
        self.variables = {"PYTHONPATH": os.pathsep.join([str(folder), *inherited])}

    def decrypting(self, command: str) -> set[str]:
        """Return the modules in `DECRYPTING` that the command imported.

        Fails if no such command has exited.
        """
        records = (json.loads(file.read_text()) for file in self._folder.glob("*.json"))
        loaded = {module for words, modules in records if words == [command] for module in modules}
        assert "bao_backup.cli.program" in loaded, f"{command} has left no record"
        return loaded.intersection(DECRYPTING)
