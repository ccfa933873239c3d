"""Generates the README's table of servers from the server versions that the tests use.

python -m tools.pages.compatibility      rewrite the table
"""

from pathlib import Path

from tests.harness.openbao.server_program import OLDEST_VAULT, OPENBAO, PROGRAMS

from tools import ROOT

README = ROOT / "README.md"
BEGIN, END = "<!-- servers: python -m tools.pages.compatibility -->\n", "<!-- end of servers -->\n"
RECORDED = ROOT / "tests/data"
PRODUCTS = {"openbao": "OpenBao", "vault": "Vault"}


def table() -> str:
    """Return the table, with a row for each server. All tests with a server use the first one."""
    rows = [(name, _extent(name)) for name in PROGRAMS]
    rows.append((OLDEST_VAULT, "a backup, a restore, and `secrets restore`"))
    rows += [
        (folder.name.replace("-", " "), "recorded responses and a stored snapshot only")
        for folder in _recordings()
    ]
    lines = [f"| {_named(name)} | {extent} |\n" for name, extent in rows]
    return "| server | tested with |\n|---|---|\n" + "".join(lines)


def _extent(name: str) -> str:
    if name == OPENBAO:
        return "every test that needs a server"
    return "what differs between versions: snapshots, logins and refusals, seals, restores"


def _recordings() -> list[Path]:
    return sorted(folder for folder in RECORDED.iterdir() if folder.name.partition("-")[0] in PRODUCTS)


def _named(name: str) -> str:
    product, _, version = name.partition(" ")
    return f"{PRODUCTS[product]} {version}"


def written() -> str:
    """Return the table that is currently in the README."""
    return README.read_text(encoding="utf-8").partition(BEGIN)[2].partition(END)[0]


if __name__ == "__main__":
    before, _, rest = README.read_text(encoding="utf-8").partition(BEGIN)
    README.write_text(f"{before}{BEGIN}{table()}{END}{rest.partition(END)[2]}", encoding="utf-8")
