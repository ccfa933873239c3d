"""A secret that is typed as an argument or as an option's value reaches no error, result or audit record.

`test_secret_for_file` has the options that name a file to read.
"""

import os
import shutil
from itertools import cycle
from pathlib import Path

import click
import pytest
from tests.cli.test_audit import every_command, records, trail  # noqa: F401 - a fixture
from tests.cli.test_secret_for_file import ARGUMENTS, DEAD, MARK, leaks  # noqa: F401 - a fixture

from bao_backup.cli.program import option_variable_name
from bao_backup.cli.typed_secrets import find_typed_secrets
from bao_backup.cli.unquoted_secrets import is_input_file_option
from bao_backup.host.file_names import REDACTED_NAME

NAME = "2020-11-01T02-00-00Z-883f2403.snap"
UNSEAL_KEY = f"Ab3{MARK}K9+dE4fG//1Jk2{MARK}Lm3Np4Qr5St6Uv7Wx"
DIGEST = "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08"
SECRETS = [
    UNSEAL_KEY,
    f"hvs.CAESI{MARK}J0aXRo9Kd8Lq2Zp4Vn7",
    f"AGE-SECRET-KEY-1{MARK.upper()}8R4T5Y6U7P9A2S3D4F5G6H7J8K9L2Z3X4C5V6N7M8Q9W2E3R4T5Y6",
    f"password=it's\\{MARK}",
    f"https://me:{MARK}@{DEAD}/bucket",
    f"https://{DEAD}/bucket/{NAME}?X-Amz-Signature={MARK}",
]
#: They run until a signal ends them.
ENDLESS = {"serve", "operator", "dev-server"}
COMMANDS = {
    name: command
    for name, command in every_command().items()
    if name not in ENDLESS and not isinstance(command, click.Group)
}
#: The command uses these values as they are: it creates such a file, stores the text, or calls the URL.
USED = {("download", "file"), ("key generate", "name"), ("pin", "reason"), ("crds", "output_folder")}
USED_BY_ALL = {"notify", "ping"}


def split_example(name, world):
    """The arguments and the options with which the command gets to its work."""
    words = ARGUMENTS.get(name, "").split()
    first_option = next((index for index, word in enumerate(words) if word.startswith("-")), len(words))
    parameters = {parameter.name for parameter in COMMANDS[name].params}
    options = words[first_option:] + ["--config", str(world.config)] * ("config" in parameters)
    options += ["--unseal-keys", "keys.txt"] * ("unseal_keys" in parameters and name != "restore")
    count = sum(isinstance(parameter, click.Argument) for parameter in COMMANDS[name].params)
    filler = {"policy": "store", "completion": "bash"}.get(name, "latest")
    return words[:first_option] + [filler] * (count - first_option), options


@pytest.mark.usefixtures("server")
def test_each_argument_and_one_too_many(leaks, world):  # noqa: F811
    """Also in the place of a command's name."""
    found = [line for secret in SECRETS for line in leaks(secret) + leaks("secrets", secret)]
    for name, command in COMMANDS.items():
        arguments, options = split_example(name, world)
        names = [parameter.name for parameter in command.params if isinstance(parameter, click.Argument)]
        for index, parameter in enumerate([*names, "one too many"]):
            if (name, parameter) not in USED:
                for secret in SECRETS:
                    words = [*arguments[:index], secret, *arguments[index + 1 :]]
                    found += leaks(*name.split(), *words, *options)
    assert found == []


@pytest.mark.usefixtures("server")
def test_each_option_and_its_variable(leaks, world):  # noqa: F811
    """An option that several commands share is tried once. The secrets take turns."""
    secrets, tried, found = cycle(SECRETS), set(), []
    for name, command in COMMANDS.items():
        arguments, options = split_example(name, world)
        for option in command.params:
            takes_value = isinstance(option, click.Option) and not option.is_flag
            is_used = (name, option.name) in USED or option.name in USED_BY_ALL
            if not takes_value or is_used or option.help in tried or option.opts[0] in options:
                continue
            if is_input_file_option(option) and option.opts[0] != "--from":
                continue
            tried.add(option.help)
            words = [*name.split(), *arguments, *options]
            before = set(os.listdir())
            found += leaks(*words, f"{option.opts[0]}={next(secrets)}")
            found += leaks(*words, **{option_variable_name(name, option): next(secrets)})
            for created in map(Path, set(os.listdir()) - before):  # it would be a name from now on
                shutil.rmtree(created) if created.is_dir() else created.unlink()
    assert found == []


@pytest.mark.parametrize(
    "secret",
    [
        *SECRETS[:4],
        "/Yh0pQ2vK8sD1mZx+7LwT4nB9cRf6uGj3aEo5iVtXk0=",
        DIGEST,
        f"{DIGEST}c4",
        "s.iyNUhq8Ov4hIAx6snw5mB2nL",
        "eyJhbGciOiJub25lIn0.eyJzdWIiOiJiYWNrdXAifQ.c2lnbmF0dXJl",
        "-----BEGIN PRIVATE KEY-----\nMC4CAQAw\n-----END PRIVATE KEY-----",
    ],
)
def test_what_is_a_secret(secret):
    """Unseal keys in base64 and hex, tokens, and private keys."""
    assert secret in find_typed_secrets(["show", secret], {})


@pytest.mark.parametrize("text", ["Unseal Key 1: {}", "first,{}", '{{"unseal_keys_b64":["{}"]}}'])
def test_a_key_among_other_text(text):
    """As `operator init` prints it, or in a list."""
    assert find_typed_secrets([text.format(UNSEAL_KEY)], {}) == {UNSEAL_KEY}


@pytest.mark.parametrize(
    "words",
    [
        f"show 883f2402 {NAME} k8s/eu1/v2/prod1/{NAME}",
        "secrets get latest secret/teams/AppOne/EU1/db/MySQL8/rootUser --field=connectionStringForReporting",
        "secrets get latest secret/production/eu/MyAppV2/OAuth2ClientSecretV2",
        "secrets get latest kv/Apps/PaymentsAPI/ProdEU1/StripeApiKeyV2Live",
        f"secrets get latest secret/ldap/cn=admin secret/hashes/{DIGEST}",
        f"list --target s3://state-20261122020000000100000001?endpoint=https://{DIGEST[:32]}.example:9000",
        f"restore --expect-sha256 {DIGEST} --expect-cluster-id 0e3c5a1f-9d2b-4c7e-8a64-1b5f7d9e2c30",
        f"restore --expect-sha256=sha256:{DIGEST}",
        "backup --encrypt-to age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p",
        "prove --namespace-keys team=keys.txt --namespace-keys other=-",
    ],
)
def test_what_is_a_name(words):
    """Errors, printed commands and the audit trail need these, however random they look."""
    assert find_typed_secrets(words.split(), {}) == set()


def test_the_failure_is_the_same_and_a_mistyped_id_is_named(command, world):
    """Only the message differs."""
    world.add(0)
    mistyped, secret = command("show", "883f2402"), command("show", UNSEAL_KEY)
    assert mistyped.code == secret.code == 5
    assert "883f2402" in mistyped.error_line
    assert REDACTED_NAME in secret.error_line


def test_a_record_names_the_backup_and_no_url(command, world, trail):  # noqa: F811
    """Free text may have both a URL and a secret."""
    url = (world.target / world.add(0)).as_uri()
    reason = f"see https://tickets.example/7 for {SECRETS[1]}"
    assert command("pin", url, "--reason", reason).code == 0
    about = records(trail)[0]["about"]
    assert about == {"key": NAME, "reason": f"see URL for {REDACTED_NAME}"}


@pytest.mark.parametrize("secret", [*SECRETS[:4], DIGEST, "db_pw=two words", "secret_id=my/file.txt"])
@pytest.mark.parametrize("text", ["ticket=OPS-123 leaked {}", "ticket=OPS-123 old={}", "ticket=OPS-123,{}"])
def test_a_reason_keeps_its_ticket_and_no_secret(command, trail, text, secret):  # noqa: F811
    """The record is written even though there is no backup to pin."""
    command("pin", "latest", "--reason", text.format(secret))
    assert records(trail)[0]["about"]["reason"] == text.format(REDACTED_NAME)


def test_only_a_reason_may_have_fields():
    """However it is given."""
    text = "ticket=OPS-123 author=alice@example.com legal hold"
    variables = {"BAO_BACKUP_PIN_REASON": text, "BAO_BACKUP_REASON": text}
    assert find_typed_secrets(["--reason", text, f"--reason={text}", "-reason", text], variables) == set()
    assert find_typed_secrets([f"--reason={text}", "db=hunter2"], {}) == {"db=hunter2"}


def test_several_ids_are_a_list(command, trail):  # noqa: F811
    """Each is redacted by itself."""
    command("discard", "883f2401", "883f2402", SECRETS[1])
    assert records(trail)[0]["about"] == {"key": "883f2401", "more_keys": ["883f2402", REDACTED_NAME]}
