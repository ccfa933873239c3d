"""`reseal --recipient`: each new unseal key is encrypted to its holder with age."""

import base64
import json
import re
from pathlib import Path

import pyrage
from tests.core.snapshot.archives import GENUINE

from bao_backup.cli.main import main


def test_reseal_encrypts_each_new_key_to_its_recipient_and_the_keys_open_the_copy(
    tmp_path: Path, capsys
) -> None:
    keys, copy = tmp_path / "keys", tmp_path / "copy.snap"
    keys.write_text(json.loads(GENUINE.with_name("snapshot.json").read_text())["unseal_key"])
    people = [pyrage.x25519.Identity.generate() for _ in range(2)]
    recipients = [word for each in people for word in ("--recipient", str(each.to_public()))]
    order = ("reseal", str(GENUINE), "--unseal-keys", str(keys), "--shares", "2", "--threshold", "2")
    assert main([*order, "--file", str(copy), *recipients]) == 0
    encrypted = re.findall(r"Unseal Key \d: (\S+)", capsys.readouterr().out)
    mine = [
        pyrage.decrypt(base64.b64decode(text), [own]) for own, text in zip(people, encrypted, strict=True)
    ]
    keys.write_bytes(b"\n".join(mine))
    assert main(["prove", str(copy), "--unseal-keys", str(keys)]) == 0
    assert "these keys open it" in capsys.readouterr().out
