"""A secret that is given instead of a file name is never echoed, yet a mistyped path is easy to spot.

The options, variables, fields and arguments are discovered automatically, so a new one cannot be forgotten.
"""

import dataclasses
import inspect
import json
import re
import time
import traceback
from pathlib import Path

import click
import pytest
from tests.cli.test_ignored_variables import options_of
from tests.cli.world import finish, start
from tests.core.snapshot.archives import GENUINE
from tests.harness.http_server import HttpResponse, HttpServer
from tests.harness.receivers import Hook

import bao_backup
from bao_backup import api
from bao_backup.adapters.keys.aes_gcm import load_aes_gcm
from bao_backup.adapters.kubernetes.crds.crds import cluster_crd
from bao_backup.cli.program import COMMANDS, option_variable_name, program
from bao_backup.cli.unquoted_secrets import is_input_file_option
from bao_backup.core.snapshot.seal_blob import SealBlob
from bao_backup.executor.keys.source import KeySource
from bao_backup.host.file_names import REDACTED_NAME
from bao_backup.host.pipes import as_pipe
from bao_backup.user_input import read_bytes

#: Every part of every secret contains this marker. It is short and lower-case, like a plausible file name.
MARK = "zq7xw"
SECRETS = {
    "password": MARK,
    "token": f"hvs.CAESI{MARK}J0aXRo",
    "base64": f"/{MARK}A+b//{MARK}/Zm9v==",
    "PEM": f"-----BEGIN PRIVATE KEY-----\nMC4C{MARK}/AQA\n{MARK}=\n-----END PRIVATE KEY-----\n",
    "JSON": json.dumps({"type": "service_account", "private_key": f"{MARK}\n", "uri": f"https://x/{MARK}"}),
    "long": f"eyJ.{MARK * 1000}",
}
DEAD = "127.0.0.1:9"
WITHHELD = "may be a secret"

pytestmark = pytest.mark.usefixtures("server")


@pytest.fixture
def leaks(command, world, monkeypatch):
    """A function that runs a command and returns the lines of its output and files that have the marker."""
    monkeypatch.setenv("HOME", str(world.folder))
    monkeypatch.setenv("BAO_BACKUP_AUDIT_FILE", str(world.folder / "audit.log"))
    monkeypatch.setenv("BAO_BACKUP_VERBOSE", "1")
    monkeypatch.setenv("BACKUP_RESULT_PATH", str(world.folder / "result.json"))
    monkeypatch.setenv("KUBECONFIG", str(world.folder / "no.yaml"))
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)
    world.add(0, body=GENUINE.read_bytes())
    Path("keys.txt").write_text(json.loads(GENUINE.with_name("snapshot.json").read_text())["unseal_key"])

    def run(*words, **variables):
        with monkeypatch.context() as patch:
            for name, value in variables.items():
                patch.setenv(name, value)
            answer = command(*words, config=None)
        assert answer.code != 8 or "InternalError" not in answer.err, answer.err
        assert not re.search("no such option|missing (argument|option)", answer.err), answer.err
        run.withheld |= WITHHELD in answer.out + answer.err
        # The document contains the secret, and so does the manager's copy of it.
        documents = (world.config.name, "state.db")
        files = (file for file in world.folder.rglob("*") if file.is_file())
        written = [file for file in files if not file.name.startswith(documents)]
        texts = [answer.out, answer.err, *(file.read_bytes().decode("latin-1") for file in written)]
        Path("audit.log").unlink(missing_ok=True)
        Path("result.json").unlink(missing_ok=True)
        return [line[:300] for text in texts for line in text.splitlines() if MARK in line.lower()]

    #: Whether a command withheld a value. If none did, the file was never read and the test proves nothing.
    run.withheld = False
    return run


EVERY_OPTION = [
    pair for name in COMMANDS for pair in options_of(program.get_command(click.Context(program), name), name)
]
#: These options name a snapshot, a program, and a public CA on the machine where a printed script runs.
NO_SECRETS = {"--from", "--server-binary", "--issuer-ca"}
#: Managers run until they get a signal. `serve` has its own test below.
MANAGERS = {"serve", "operator"}
TRIED = [
    (name, option)
    for name, option in EVERY_OPTION
    if is_input_file_option(option) and option.opts[0] not in NO_SECRETS and name not in MANAGERS
]
#: These files are read only for a backup with an automatic seal, and have their own test below.
OF_OTHER_SEALS = {"--static-key", "--transit-token", "--transit-ca"}
#: In this set-up, these commands exit before they read the file, or do not need it.
UNREAD = {
    ("policy", "--secrets"),
    ("root-token", "--ca-file"),
    ("discard", "--unseal-keys"),
}
#: The arguments that each command needs to get as far as reading its files.
ARGUMENTS = {
    **dict.fromkeys(("show", "verify", "inspect", "prove", "drill", "secrets list"), "latest"),
    **dict.fromkeys(("pin", "unpin", "accept"), "latest --reason why"),
    "discard": "latest --reason why --yes",
    "browse": "latest --server-binary /bin/false",
    "diff": "latest latest",
    "download": "latest got.snap",
    "reseal": "latest --file resealed.snap --shares 1 --threshold 1",
    "restore": "--latest --yes --wait 0s",
    "backup": "--wait 0s",
    "copy": f"--into s3://bucket?endpoint=http://{DEAD}",
    "prune": "--max-count 5",
    "health": "--max-age 1h",
    "init": "--file new.yaml",
    "secrets get": "latest secret/x",
    "secrets diff": "latest latest",
    "secrets history": "secret/x",
    "secrets restore": "latest secret/x --dry-run",
}


OF_PRODUCTION = {
    "--credentials",
    "--prune-credentials",
    "--offsite-credentials",
    "--store-ca",
    "--notify-file",
}


def production_words(flag, world, server):
    """Return the arguments with which `init --production` gets as far as reading this option's file."""
    Path("store.env").write_text("AWS_ACCESS_KEY_ID=a\nAWS_SECRET_ACCESS_KEY=b\n")
    is_read_later = flag in {"--offsite-credentials", "--notify-file"}
    target = world.target.as_uri() if is_read_later else f"s3://bucket?endpoint=http://{DEAD}"
    words = ["init", "--production", "--non-interactive", "--file", "new.yaml", "--safe", "safe"]
    words += ["--target", target, "--address", server.address, "--token-file", "secrets/token/token"]
    return words + ["--credentials", "store.env"] * (flag != "--credentials")


def words_for(name, option, world, server):
    """Return the command line, without the option itself, that makes the command read the option's file."""
    flag = option.opts[0]
    has = {other.opts[0] for words, other in EVERY_OPTION if words == name}
    words = [*name.split(), *ARGUMENTS.get(name, "").split()]
    if name == "dev-server":
        return [name, *["--certificate", "keys.txt"] * (flag == "--key")]
    if flag == "--kubeconfig":
        return [
            name,
            *{"trigger": ["prod"], "restore": ["--latest", "--yes", "--cluster", "a/b"]}.get(name, ()),
            "--kubernetes",
        ]
    if name == "root-token":
        return [name, "--to", f"https://{DEAD}"]
    if flag == "--secrets":
        target = {"bucket": "bucket", "endpoint": f"http://{DEAD}", "credentialsSecretRef": {"name": "store"}}
        world.configure(world.document(target=target))
    if flag == "--credentials":
        words += ["--target", f"s3://bucket?endpoint=http://{DEAD}", "--cluster", "prod"]
    elif flag in {"--config", "--secrets"} or "--target" not in has:
        words += ["--config", str(world.config)] * (flag != "--config" and "--config" in has)
    else:
        words += [
            "--target",
            world.target.as_uri(),
            *["--cluster", "prod"] * ("--cluster" in has and name != "init"),
        ]
    if "--token-file" in has and (
        name == "secrets restore" or ("--config" not in words and flag != "--config")
    ):
        words += [
            "--address" if "--address" in has else "--to",
            f"https://{DEAD}" if flag == "--ca-file" else server.address,
        ]
        words += ["--token-file", "secrets/token/token"] * (flag != "--token-file")
    if flag in {"--transit-token", "--transit-ca"}:
        words += ["--transit", f"https://{DEAD}/transit/key"]
    elif name == "restore":
        if flag == "--unseal-keys":  # only with --init, which takes no token
            words = [*words[: words.index("--token-file")], "--init"]
    elif "--unseal-keys" in has and flag not in {"--unseal-keys", "--static-key"}:
        words += ["--unseal-keys", "keys.txt"]
    return words


@pytest.mark.parametrize("flag", sorted({option.opts[0] for _, option in TRIED}))
def test_a_secret_given_for_a_file_option_or_its_variable_is_not_leaked(leaks, world, server, flag):
    """The first command with the option is tried with every form of secret, and the others with one each.

    `serve` and `operator` are left out, as are `--from`, `--server-binary` and `--issuer-ca`.
    """
    forms, found = list(SECRETS.values()), []
    commands = [(name, option) for name, option in TRIED if option.opts[0] == flag]
    for number, (name, option) in enumerate(commands):
        needs_production = name == "init" and flag in OF_PRODUCTION
        words = (
            production_words(flag, world, server)
            if needs_production
            else words_for(name, option, world, server)
        )
        leaks.withheld = False
        for secret in forms if number == 0 else [forms[number % len(forms)]]:
            values = [secret, f"team={secret}"] if flag == "--namespace-keys" else [secret]
            for value in values:
                found += [(name, line) for line in leaks(*words, f"{flag}={value}")]
                found += [
                    (name, line) for line in leaks(*words, **{option_variable_name(name, option): value})
                ]
        assert leaks.withheld or flag in OF_OTHER_SEALS or (name, flag) in UNREAD, name
    assert found == []


@pytest.mark.parametrize("secret", SECRETS.values(), ids=SECRETS)
def test_a_secret_given_for_an_auto_seal_key_file_is_not_in_the_traceback(secret, tmp_path):
    (token := tmp_path / "token").write_text("s.token")
    file, url = Path(secret), f"https://{DEAD}/transit/key"
    for seal, keys in (
        ("static", KeySource(static_key=(file,))),
        ("transit", KeySource(transit=(url,), transit_token=file)),
        ("transit", KeySource(transit=(url,), transit_token=token, transit_ca=file)),
    ):
        with pytest.raises(api.BaoBackupError, match=WITHHELD) as raised:
            keys._load_auto_seal_keys(load_aes_gcm(), seal)[0].decrypt(
                [SealBlob(ciphertext=b"vault:v1:eA==")]
            )
        assert MARK not in "".join(traceback.format_exception(raised.value))


@pytest.mark.parametrize("secret", [SECRETS["PEM"], SECRETS["JSON"], f"{MARK}1 {MARK}2", f"a -{MARK}"])
def test_a_secret_that_the_shell_split_into_several_arguments_is_not_leaked(leaks, world, secret):
    """The later parts would be reported as unexpected arguments, unknown options, or the key of a backup."""
    for words in (
        ["inspect", "latest", "--identity"],
        ["prove", "--unseal-keys"],
        ["secrets", "get", "--identity"],
    ):
        assert leaks(*words, *secret.split(), "--config", str(world.config)) == []


@pytest.mark.parametrize("form", [form for form in SECRETS if form != "password"])
def test_a_secret_as_an_extra_argument_after_a_file_option_is_not_echoed(command, world, form):
    """A user may give a second key without its own option.

    The short password is not tried: it looks like an ordinary word, so it is echoed.
    """
    answer = command("verify", "latest", "--verbose", "--identity", str(world.config), SECRETS[form])
    assert (answer.code, WITHHELD in answer.error_line, MARK in answer.err) == (1, True, False)


def test_a_dash_as_the_identity_is_named_in_the_error_which_suggests_dev_stdin(command, world):
    """Users may try a dash because `age --identity -` reads standard input."""
    world.add(0)
    error_line = command("verify", "latest", "--identity", "-").error_line
    assert ("the identity -:" in error_line, "/dev/stdin" in error_line) == (True, True)


def variables_in_source():
    """Return the environment variables in the source whose names suggest that they hold a path."""
    named = re.compile(
        r"(?:[A-Z0-9]+_)*(?:[A-Z]*(?:PATH|CERT|CONFIG)|FILE|DIR|CREDENTIALS|BUNDLE|CLIENT_KEY)"
    )
    found = set()
    for file in Path(bao_backup.__file__).parent.rglob("*.py"):
        words = {
            word for word in re.findall(r'"([A-Z][A-Z0-9_]+)"', file.read_text()) if named.fullmatch(word)
        }
        if file.parts[-2:] == ("selection", "server_options.py"):  # this module adds the prefixes
            prefixes = ("BAO_", "VAULT_")
            bare = {word for word in words if not word.startswith(prefixes)}
            words = (words - bare) | {prefix + word for word in bare for prefix in prefixes}
        found |= words
    return sorted(word for word in found if "_" in word or word == "KUBECONFIG")


#: BAO_BACKUP_* variables are tested with their options. The others name no file, name an output file, or are
#: set for other programs.
OTHER_VARIABLES = re.compile(
    r"BAO_BACKUP_.*|(BACKUP|RESTORE)_CONFIG|BACKUP_RESULT_PATH|LD_LIBRARY_PATH|CONFIG_PATH|BAO_(AUTH|SECRET)_PATH"
    r"|AZURE_TOKEN_CREDENTIALS|O_PATH|(AUDIT|NOTIFY)_FILE"
)
#: A missing file is ignored for these variables, as it is by the programs that define them.
OPTIONAL = re.compile(
    r"AWS_(CONFIG|SHARED_CREDENTIALS)_FILE|AZURE_CONFIG_DIR|CLOUDSDK_CONFIG|(BAO|VAULT)_CONFIG_PATH"
    r"|SSL_CERT_(FILE|DIR)|GOOGLE_SERVICE_ACCOUNT_PATH"
)


def use_of(variable, world, service):
    """Return a command that reads the variable, and the other variables it needs. All use loopback only."""
    others = {"AWS_ENDPOINT_URL_STS": f"https://{DEAD}", "AZURE_AUTHORITY_HOST": f"https://{DEAD}"}
    others |= {"HTTPS_PROXY": service, "NO_PROXY": "127.0.0.1", "AWS_REGION": "us-east-1"}
    target, uuid = f"s3://bucket?endpoint={service}", "00000000-0000-0000-0000-000000000000"
    if variable == "KUBECONFIG":
        return ["status", "--kubernetes"], {}
    if variable.startswith(("BAO_", "VAULT_")):
        prefix, target = variable.partition("_")[0], world.target.as_uri()
        others |= {f"{prefix}_ADDR": f"https://{DEAD}", f"{prefix}_TOKEN": "x" * ("CONFIG" not in variable)}
        if "CLIENT" in variable:
            others |= {f"{prefix}_CLIENT_CERT": "keys.txt", f"{prefix}_CLIENT_KEY": "keys.txt"}
    elif variable.startswith("AZURE_"):
        target = f"azure://container?endpoint=https://{DEAD}"
        others |= {"AZURE_STORAGE_ACCOUNT": "account"}
        others |= {"AZURE_CLIENT_ID": uuid, "AZURE_TENANT_ID": uuid} if "CONFIG" not in variable else {}
        others |= {"AZURE_POD_IDENTITY_AUTHORITY_HOST": service, "PATH": ""}
    elif variable.startswith(("GOOGLE_", "CLOUDSDK_")):
        target = f"gs://bucket?endpoint={service}"
        others |= {"GCE_METADATA_HOST": service.removeprefix("http://")}
    elif "WEB_IDENTITY" in variable:
        others |= {"AWS_ROLE_ARN": "arn:aws:iam::123456789012:role/backup"}
    elif "CONTAINER" in variable:
        others |= {"AWS_CONTAINER_CREDENTIALS_FULL_URI": service}
    elif variable.startswith(("AWS_", "SSL_")):
        others |= {"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "key"} if "CA" in variable else {}
    return ["check", "--target", target], others


@pytest.mark.parametrize("variable", [v for v in variables_in_source() if not OTHER_VARIABLES.fullmatch(v)])
def test_a_secret_in_another_programs_path_variable_is_not_leaked(leaks, world, variable):
    """The variables are those that the source reads, such as the clouds' and Vault's."""
    with HttpServer(lambda _: HttpResponse(403, "")) as service:
        words, others = use_of(variable, world, service.url)
        for secret in SECRETS.values():
            assert leaks(*words, **others | {variable: secret}) == []
    assert leaks.withheld or OPTIONAL.fullmatch(variable)


@pytest.mark.parametrize("field", ["tokenFile", "client-key"])
def test_a_secret_in_a_path_field_of_a_kubeconfig_is_not_leaked(leaks, field):
    """These fields are easily confused with `token` and `client-key-data`, which take the secret itself."""
    for secret in SECRETS.values():
        parts = {"context": {"cluster": "it", "user": "it"}, "cluster": {"server": f"https://{DEAD}"}}
        parts["user"] = {field: secret}
        content = {f"{kind}s": [{"name": "it", kind: part}] for kind, part in parts.items()}
        with as_pipe(json.dumps(content | {"current-context": "it"}).encode()) as pipe:
            assert leaks("status", "--kubernetes", "--kubeconfig", pipe) == []
    assert leaks.withheld


def fields_of(schema, path=()):
    """Yield the paths of the fields that name a file in a CRD's schema."""
    for name, field in schema.get("items", schema).get("properties", {}).items():
        if field.get("type") == "string" and re.search(r"^file$|File$", name):
            yield ".".join((*path, name))
        yield from fields_of(field, (*path, name))


#: An `OpenBaoRestore` exists only on Kubernetes, where no field may name a file.
FIELDS = sorted(
    fields_of(cluster_crd()["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"])
)


def with_field(world, field, value):
    """Write a document that has this value in the field, and that makes the program use the field."""
    document = world.document()
    spec = document["spec"]
    if field.startswith("connection."):
        spec["connection"] = {"addresses": [f"https://{DEAD}"]}
        if "client" in field:
            spec["connection"] |= dict.fromkeys(("clientCertFile", "clientKeyFile"), __file__)
    if field.startswith("backup.auth."):
        spec["backup"]["auth"] = {"method": "token"}
        del spec["backup"]["tokenSecretRef"]
    *parents, last = field.split(".")
    for name in parents:
        spec = spec.setdefault(name, {})
    spec[last] = value
    world.configure(document)


@pytest.mark.parametrize("field", FIELDS)
def test_a_secret_in_a_documents_file_field_leaks_to_no_output_or_notification(leaks, world, field):
    """The commands are `backup`, `check` and `restore`.

    A file field must hold an absolute path, so most forms of secret make the document invalid.
    """
    config = ("--config", str(world.config))
    with Hook() as hook:
        for secret in SECRETS.values():
            with_field(world, field, secret)
            assert leaks("backup", *config, "--wait", "0s", "--notify", hook.address) == []
            assert (
                leaks("check", *config) + leaks("restore", *config, "--latest", "--yes", "--wait", "0s") == []
            )
        notifications = [request.body.decode() for request in hook.accepted]
    assert notifications
    assert [body for body in notifications if MARK in body] == []
    assert leaks.withheld


@pytest.mark.parametrize("given", ["--secrets", "--notify-file", "backup.auth.file"])
def test_serve_leaks_no_secret_given_as_a_path_to_its_logs_or_status(leaks, command, world, given):
    options = [given, SECRETS["token"]] if given.startswith("--") else []
    if not options:
        with_field(world, given, SECRETS["base64"])
    state = ("--state", str(world.folder / "state"))
    with open("serve.log", "w") as log:
        manager = start(
            "serve",
            "-v",
            "--config",
            str(world.config),
            *state,
            "--listen",
            "127.0.0.1:0",
            *options,
            stderr=log,
        )
        try:
            while "prod" not in command("status", *state, config=None).out:
                assert manager.poll() is None
                time.sleep(0.05)
            found = leaks("trigger", "prod", *state, "--wait") + leaks("status", *state, "-o", "json")
        finally:
            manager.terminate()
            finish(manager)
    assert found + leaks("status", *state) == []
    assert leaks.withheld or WITHHELD in Path("serve.log").read_text()


def arguments_of_the_api():
    """Yield each parameter of a public function, class or method that takes paths."""
    for name in api.__all__:
        public = getattr(api, name)
        if not getattr(public, "__module__", "").startswith("bao_backup.api"):
            continue
        methods = inspect.getmembers(public, inspect.isfunction) if inspect.isclass(public) else ()
        called = [(f"{name}.{method}", function) for method, function in methods if method[0] != "_"]
        if inspect.isfunction(public) or dataclasses.is_dataclass(public):
            called.append((name, public))
        for owner, function in called:
            parameters = inspect.signature(function).parameters.values()
            yield from (f"{owner}:{p.name}" for p in parameters if "Path" in str(p.annotation))


def call_with(argument, file, world, server):
    """Call the API so that it reads the file given for this argument."""
    owner, _, name = argument.partition(":")
    several = {"trusted_keys": [file], "identities": [file], "namespace_keys": {"team": file}}
    given = {name: (several | {"client_certificate": (Path(__file__), file)}).get(name, file)}
    if owner == "open_catalogue":
        api.open_catalogue(f"s3://bucket?endpoint=http://{DEAD}", "prod", **given).backups()
    elif owner == "open_snapshot":
        api.open_snapshot(GENUINE, api.Keys(unseal_keys=Path("keys.txt")), **given)
    elif owner == "Catalogue.initialize":
        backups = api.open_catalogue(world.target.as_uri(), "prod")
        backups.initialize("latest", api.Server((server.address,)), confirm=lambda _: False, **given)
    elif owner == "Server":
        address = server.address if name == "token_file" else f"https://{DEAD}"
        api.open_catalogue(world.target.as_uri(), "prod").back_up(api.Server(addresses=(address,), **given))
    else:
        assert owner == "Keys", f"say here how {argument} is read"
        others = {"unseal_keys": Path("keys.txt")} if name == "namespace_keys" else {}
        others = {"transit": f"https://{DEAD}/transit/key"} if name.startswith("transit") else others
        api.open_snapshot(GENUINE, api.Keys(**others, **given))


@pytest.mark.parametrize(
    "argument", [name for name in arguments_of_the_api() if not name.endswith((":file", ":server_binary"))]
)
@pytest.mark.usefixtures("leaks")
def test_a_secret_given_as_a_path_to_the_api_is_not_in_the_error_or_traceback(world, server, argument):
    """A calling program may log the whole traceback. `file` and `server_binary` are not tried."""
    for secret in SECRETS.values():
        with pytest.raises(api.BaoBackupError) as raised:
            call_with(argument, Path(secret), world, server)
        assert MARK not in raised.value.message + "".join(traceback.format_exception(raised.value))


@pytest.mark.parametrize(
    ("typed", "shown"),
    [
        *((path, path) for path in ("keys", "keys/tokne", "keys/old/token", "identity.txt", "kyes/Anna.pem")),
        *((path, path) for path in ("/tmp/No Such File", "/no-such-mount/token", "~/token", "../token")),
        *((word, word) for word in ("tokne", "unseal-keys", "role_id", "kyes/token")),
        ("correcthorsebattery", REDACTED_NAME),
        ("Tokne", "<not shown: it may be a secret; did you mean token?>"),
        ("kyes/token2", "<not shown: it may be a secret; did you mean keys?>"),
        ("no/such/ca.crt", f"{REDACTED_NAME}/ca.crt"),
        ("keys/hvs.CAESIJ0aXRoZXJlaXNub3Rva2VuaGVyZQ", f"keys/{REDACTED_NAME}"),
        ("hunter2", REDACTED_NAME),
        ("a/b+c=", REDACTED_NAME),
        ("nul\0", REDACTED_NAME),
    ],
)
def test_a_missing_path_is_shown_in_the_error_unless_it_may_be_a_secret(tmp_path, monkeypatch, typed, shown):
    """For a mistyped `token` or `keys` that is withheld, the error suggests the existing name."""
    monkeypatch.chdir(tmp_path)
    for folder in ("keys", "a"):
        Path(folder).mkdir()
    Path("token").touch()
    with pytest.raises(api.BaoBackupError) as raised:
        read_bytes(typed, f"read the token in {typed}")
    assert raised.value.doing == f"read the token in {shown}"
