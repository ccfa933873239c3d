"""Each test is in exactly one part of a run, and only `make test-ci` leaves out the repeats.

A repeat is a test with the mark `repeat`, such as the same check on a further server version or store.
"""

import re

import pytest
from tests.project.nested import run_make, run_pytest

FILES = {
    "test_quick.py": "def test_quick(): pass",
    "test_mixed.py": """
import pytest
@pytest.mark.thorough
def test_slow(): pass
@pytest.mark.servers
@pytest.mark.parametrize("server", ["first", pytest.param("further", marks=pytest.mark.repeat)])
def test_on(server): pass
""",
    "test_marked_otherwise.py": "import pytest\n@getattr(pytest.mark, 'servers')\ndef test_hidden(): pass",
}


def passed(folder, *options):
    """Run pytest on the sample files, and return the names of the tests that passed.

    pytest is given the folder, because it never ignores a file that is named on its command line.
    """
    for name, text in FILES.items():
        (folder / name).write_text(text)
    done = run_pytest(folder, {}, "-rp", *options, folder)
    assert done.returncode == 0, done.stdout
    return sorted(re.findall(r"^PASSED \S*::(\S+)", done.stdout, re.MULTILINE))


@pytest.mark.thorough
def test_the_part_and_files_options_select_each_test_exactly_once(tmp_path):
    """`--part` and `--files` are the project's pytest options that split the suite.

    The sample includes a test whose file's text does not reveal that it needs a server.
    """
    assert passed(tmp_path, "--part=quick") == ["test_quick"]
    assert passed(tmp_path, "--part=rest", "--files=without-servers") == ["test_hidden"]
    with_servers = passed(tmp_path, "--part=rest", "--files=with-servers")
    assert with_servers == ["test_on[first]", "test_on[further]", "test_slow"]


@pytest.mark.thorough
def test_the_no_repeats_option_deselects_tests_marked_repeat_and_writes_their_count(tmp_path):
    """The count is written once, although each pytest-xdist worker deselects the repeats."""
    counts = tmp_path / "counts"
    ran = passed(tmp_path, "--part=rest", f"--no-repeats={counts}", "-n", "2")
    assert (ran, counts.read_text()) == (["test_hidden", "test_on[first]", "test_slow"], "1\n")


@pytest.mark.parametrize(
    ("target", "expected_stdout"),
    [("test-all", ""), ("test-ci", 'Left out 10 repeats, which "make test-all" runs.\n')],
)
def test_make_test_ci_prints_the_total_of_omitted_repeats_and_test_all_does_not(
    tmp_path, target, expected_stdout
):
    """CI leaves out the tests with the mark `repeat`, such as the same check on a further server version.

    The project's Makefile runs a stub pytest that reports two such tests in each of the five parts.
    """
    program = tmp_path / "pytest"
    program.write_text(
        '#!/bin/sh\nfor word; do case $word in --no-repeats=*) echo 2 >> "${word#*=}";; esac; done\n'
    )
    program.chmod(0o700)
    spaced = tmp_path / "temporary files"
    spaced.mkdir()
    recipes = "servers packages lint test test-newest:\n\t@true"
    done = run_make(tmp_path, recipes, "--silent", target, "BIN=.", variables={"TMPDIR": str(spaced)})
    assert (done.returncode, done.stdout) == (0, expected_stdout), done.stderr


@pytest.mark.parametrize(("target", "demanded"), [("test", ""), ("test-all", "1"), ("test-ci", "1")])
def test_make_test_all_and_test_ci_set_tests_demand_minio_but_make_test_does_not(tmp_path, target, demanded):
    """The variable TESTS_DEMAND_MINIO tells the quick tests that MinIO is required."""
    recipes = "servers packages:\n\t@true\ntest test-newest:\n\t@echo $$TESTS_DEMAND_MINIO"
    variables = {"TESTS_DEMAND_MINIO": ""}
    done = run_make(tmp_path, recipes, "--silent", target, "REST=test-newest", variables=variables)
    assert (done.returncode, set(done.stdout.splitlines())) == (0, {demanded}), done.stderr
