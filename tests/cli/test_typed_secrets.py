"""A secret that is typed as an argument or as an option's value reaches no error, result or audit record.

Options that name a file to read are tested in `test_secret_for_file.py`.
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
#: These commands run until they get a signal.
ENDLESS = {"serve", "operator", "dev-server"}
COMMANDS = {
    name: command
    for name, command in every_command().items()
    if name not in ENDLESS and not isinstance(command, click.Group)
}
#: The command uses these values literally: it creates such a file, stores the text, or calls the URL.
USED = {("download", "file"), ("key generate", "name"), ("pin", "reason"), ("crds", "output_folder")}
USED_BY_ALL = {"notify", "ping"}


def split_example(name, world):
    """Return the arguments and the options that the command needs to start its work."""
    words = ARGUMENTS.get(name, "").split()
    first_option = next((index for index, word in enumerate(words) if word.startswith("-")), len(words))
    parameters = {parameter.name for parameter in COMMANDS[name].params}
    options = words[first_option:] + ["--config", str(world.config)] * ("config" in parameters)
    options += ["--unseal-keys", "keys.txt"] * ("unseal_keys" in parameters and name != "restore")
    count = sum(isinstance(parameter, click.Argument) for parameter in COMMANDS[name].params)
    filler = {"policy": "store", "completion": "bash"}.get(name, "latest")
    return words[:first_option] + [filler] * (count - first_option), options


@pytest.mark.usefixtures("server")
def test_a_secret_typed_as_an_argument_or_a_command_name_is_not_leaked(leaks, world):  # noqa: F811
    """Each argument position is tried, and one extra. Arguments that name a file to create are exempt.

    `serve`, `operator` and `dev-server` are left out, since they run until they get a signal.
    """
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
def test_a_secret_as_an_options_value_or_in_its_variable_is_not_leaked(leaks, world):  # noqa: F811
    """An option that several commands share is tried once, and the forms of secret are used in rotation.

    Options whose value is used literally, such as --notify, are exempt. Options that name a file to read are
    left out, except --from. So are `serve`, `operator`, `dev-server`, and the options that a command needs in
    order to start.
    """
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
            for created in map(Path, set(os.listdir()) - before):  # it would count as a file name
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
def test_unseal_keys_tokens_private_keys_and_password_fields_are_detected_as_secrets(secret):
    assert secret in find_typed_secrets(["show", secret], {})


@pytest.mark.parametrize("text", ["Unseal Key 1: {}", "first,{}", '{{"unseal_keys_b64":["{}"]}}'])
def test_an_unseal_key_is_detected_inside_surrounding_text(text):
    """The key may be pasted as `operator init` prints it, or in a list."""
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
def test_ids_secret_paths_digests_and_public_keys_are_not_taken_for_secrets(words):
    """Errors, printed commands and the audit trail need these values, however random they look."""
    assert find_typed_secrets(words.split(), {}) == set()


def test_show_names_a_mistyped_id_but_redacts_a_secret_and_exits_5_for_both(command, world):
    world.add(0)
    mistyped, secret = command("show", "883f2402"), command("show", UNSEAL_KEY)
    assert mistyped.code == secret.code == 5
    assert "883f2402" in mistyped.error_line
    assert REDACTED_NAME in secret.error_line


def test_an_audit_record_has_the_backups_name_but_no_url_or_secret(command, world, trail):  # noqa: F811
    """The free text of --reason may contain both a URL and a secret."""
    url = (world.target / world.add(0)).as_uri()
    reason = f"see https://tickets.example/7 for {SECRETS[1]}"
    assert command("pin", url, "--reason", reason).code == 0
    about = records(trail)[0]["about"]
    assert about == {"key": NAME, "reason": f"see URL for {REDACTED_NAME}"}


@pytest.mark.parametrize("secret", [*SECRETS[:4], DIGEST, "db_pw=two words", "secret_id=my/file.txt"])
@pytest.mark.parametrize("text", ["ticket=OPS-123 leaked {}", "ticket=OPS-123 old={}", "ticket=OPS-123,{}"])
def test_the_audited_reason_keeps_a_ticket_field_but_redacts_a_secret(command, trail, text, secret):  # noqa: F811
    """The record is written even though there is no backup to pin."""
    command("pin", "latest", "--reason", text.format(secret))
    assert records(trail)[0]["about"]["reason"] == text.format(REDACTED_NAME)


def test_key_value_text_counts_as_a_secret_except_in_a_reason():
    """The reason is given as `--reason TEXT`, `--reason=TEXT`, `-reason TEXT` or a variable."""
    text = "ticket=OPS-123 author=alice@example.com legal hold"
    variables = {"BAO_BACKUP_PIN_REASON": text, "BAO_BACKUP_REASON": text}
    assert find_typed_secrets(["--reason", text, f"--reason={text}", "-reason", text], variables) == set()
    assert find_typed_secrets([f"--reason={text}", "db=hunter2"], {}) == {"db=hunter2"}


def test_extra_ids_of_discard_are_audited_as_a_list_and_redacted_individually(command, trail):  # noqa: F811
    command("discard", "883f2401", "883f2402", SECRETS[1])
    assert records(trail)[0]["about"] == {"key": "883f2401", "more_keys": ["883f2402", REDACTED_NAME]}
