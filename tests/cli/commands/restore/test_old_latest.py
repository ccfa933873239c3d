"""The commands warn if `latest` is far older than the document's schedule allows, and go on."""

import shutil

import pytest

WARNING = "far older than its schedule allows"


@pytest.mark.parametrize("arguments", [("restore", "--dry-run"), ("inspect",)])
def test_only_an_old_latest_gets_the_warning(site, arguments):
    name, *options = arguments
    assert WARNING not in site.command(name, "latest", *options).err
    shutil.rmtree(site.world.target / "default")
    key = site.world.add(0)

    old = site.command(name, "latest", *options)
    assert (old.code, old.err.count(WARNING)) == (0, 1), old.err
    assert WARNING not in site.command(name, key, *options).err
