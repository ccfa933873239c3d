"""Fakes of gcloud, az, aws and mc, which record the roles and bindings that the printed scripts create.

Sources: Google Cloud CLI 528, `surface/iam/roles` and `command_lib/iam/iam_util.py`; Azure CLI 2.91,
`command_modules/role/custom.py` and `identity`; the AWS CLI's models of IAM and EKS. mc behaves like releases
before October 2024, which refuse to attach a policy twice. The tests on MinIO use a real, newer mc.
"""

import json
import shutil
import subprocess
from collections import defaultdict
from pathlib import Path

import jmespath

#: The tools are shell functions that call back into the test's process. The real ones are not on the PATH.
_TOOLS = """exec 3>&1 4<&0 > /dev/null
ask() {
  printf '%s\\0' "$PWD" "$@" >&3; echo >&3
  read -r code fd text <&4; printf '%s\\n' "$text" >&"$fd"; return "$code"
}
gcloud() { ask gcloud "$@"; }; az() { ask az "$@"; }; aws() { ask aws "$@"; }; mc() { ask mc "$@"; }
"""

#: The shells with which users run the scripts.
SHELLS = ("/bin/sh -eu", "/bin/bash -euo pipefail")

#: The total size of an identity's inline policies (IAM User Guide, "IAM and STS character limits").
_INLINE_QUOTAS = {"user": 2048, "role": 10240}


class RefusedError(Exception):
    """A tool's error: the tool prints the message and exits with 1."""


def _require(condition, message):
    if not condition:
        raise RefusedError(message)


class Cloud:
    """One simulated account at each vendor."""

    def __init__(self, folder, shell=SHELLS[0]):
        self._shell = shell
        self._folder = self._current_folder = folder
        (folder / "bin").mkdir(parents=True)
        for tool in ("cat", "grep", "mktemp", "rm", "tr", "wc"):
            (folder / "bin" / tool).symlink_to(shutil.which(tool))
        #: Each role's permissions, by name. On AWS, its trust policy.
        self.roles = {}
        #: (account, role, bucket) -> the conditions under which the role is bound.
        self.bindings = defaultdict(set)
        #: Azure's federated credentials, and the associations of EKS.
        self.identities = {}
        #: The inline policies of AWS's users and roles, by name.
        self.inline = defaultdict(dict)
        #: Documents that a call replaces as a whole, such as lifecycle rules.
        self.documents = {}
        #: The number of calls that the last script made.
        self.calls = 0

    def run(self, script, *, failing_call=0, options=""):
        """Run a script, and return its exit code and stderr."""
        self.calls = 0
        pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
        command = [*self._shell.split(), *options.split(), "-c", _TOOLS + script]
        variables = {"PATH": str(self._folder / "bin"), "TMPDIR": str(self._folder)}
        with subprocess.Popen(command, cwd=self._folder, env=variables, text=True, **pipes) as shell:
            for line in shell.stdout:
                self.calls += 1
                self._current_folder, *words, _ = line.split("\0")
                try:
                    _require(self.calls != failing_call, "503 Service Unavailable")
                    reply = f"0 1 {self._call(words)}"
                except RefusedError as error:
                    reply = f"1 2 {error}"
                print(reply, file=shell.stdin, flush=True)
            return shell.wait(), shell.stderr.read()

    def call(self, folder, words):
        """Run one command in a folder. Returns its output, or raises RefusedError."""
        self._current_folder = folder
        return self._call(words)

    def grants(self):
        """Return each (account, permission, bucket, condition) that the bindings grant."""
        return {
            (account, permission, bucket, condition)
            for (account, role, bucket), conditions in self.bindings.items()
            for permission in self.roles[role]
            for condition in conditions
        }

    def _call(self, arguments):
        words, options, rest = [], {}, iter(arguments[1:])
        for argument in rest:
            if argument.startswith("--") and argument != "--json":
                name, equals, value = argument[2:].partition("=")
                options[name] = value if equals else next(rest)
            else:
                words.append(argument)
        result = getattr(self, f"_{arguments[0]}")(words, options)
        if arguments[0] == "mc":
            return json.dumps(result, separators=(",", ":"), ensure_ascii=False)
        result = jmespath.search(options.get("query", "@"), result)
        if options.get("output", "json") == "json":
            return json.dumps(result)
        return "\t".join(result) if isinstance(result, list) else result or ""

    def _read(self, file):
        return (
            file
            and Path(self._current_folder, file.removeprefix("@").removeprefix("file://")).read_text().strip()
        )

    def _rules(self, owner, error):
        _require(owner in self.documents, error)
        return json.loads(self.documents[owner])

    def _gcloud(self, words, options):
        match words:
            case ["iam", "roles", "create", role]:
                _require(role not in self.roles, f"A role named {role} already exists.")
                self.roles[role] = set(options["permissions"].split(","))
            case ["iam", "roles", "describe" | "update", role]:
                _require(role in self.roles, f"NOT_FOUND: The role named {role} was not found.")
                if "permissions" in options:
                    self.roles[role] = set(options["permissions"].split(","))
                if "add-permissions" in options:
                    self.roles[role] |= set(options["add-permissions"].split(","))
            case ["storage", "buckets", "add-iam-policy-binding", bucket]:
                role = options["role"].split("/")[-1]
                _require(role in self.roles, f"Role {role} does not exist in the resource's hierarchy.")
                key = (options["member"].removeprefix("serviceAccount:"), role, bucket)
                self.bindings[key].add(self._read(options.get("condition-from-file")))
            case ["iam", "service-accounts", "add-iam-policy-binding", account]:
                self.documents[account, options["member"]] = options["role"]
            case ["storage", "buckets", "update", bucket]:
                self.documents[bucket] = self._read(options["lifecycle-file"])
            case ["storage", "buckets", "describe", bucket]:
                return {"name": bucket, "lifecycle_config": json.loads(self.documents.get(bucket, "null"))}
            case _:
                raise NotImplementedError(words)
        return None

    def _az(self, words, options):
        match words:
            case ["role", "definition", "list"]:
                return [{"name": "a-guid"} for role in self.roles if role == options["name"]]
            case ["role", "definition", "create" | "update" as verb]:
                role = json.loads(self._read(options["role-definition"]))
                _require((role["Name"] in self.roles) == (verb == "update"), f"cannot {verb} the role")
                self.roles[role["Name"]] = {*role["Actions"], *role["DataActions"]}
            case ["role", "assignment", "create"]:
                _require(options["role"] in self.roles, "Role doesn't exist.")
                key = (options["assignee-object-id"], options["role"], options["scope"])
                (condition,) = self.bindings.setdefault(key, {self._read(options.get("condition"))})
                return {"condition": condition}
            case ["identity", "federated-credential", "list"]:
                return [{"name": name, **each} for name, each in self.identities.items()]
            case ["identity", "federated-credential", "create"]:
                new = {name: options[name] for name in ("issuer", "subject")} | {
                    "audiences": [options["audiences"]]
                }
                others = [each for name, each in self.identities.items() if name != options["name"]]
                _require(new not in others, "Issuer and subject combination already exists")
                self.identities[options["name"]] = new
            case ["storage", "account", "management-policy", "show"]:
                return {"policy": self._rules(options["account-name"], "(ManagementPolicyNotFound)")}
            case ["storage", "account", "management-policy", "create"]:
                self.documents[options["account-name"]] = self._read(options["policy"])
            case _:
                raise NotImplementedError(words)
        return None

    def _aws(self, words, options):
        return {"iam": self._iam, "s3api": self._s3api, "eks": self._eks}[words[0]](words, options)

    def _iam(self, words, options):
        role = options.get("role-name")
        if words[1] == "create-role":
            _require(role not in self.roles, "An error occurred (EntityAlreadyExists)")
            self.roles[role] = json.loads(self._read(options["assume-role-policy-document"]))
            return None
        _require(role is None or role in self.roles, "An error occurred (NoSuchEntity)")
        match words[1]:
            case "put-user-policy" | "put-role-policy":
                self._put_inline_policy(words[1].split("-")[1], options)
            case "get-access-key-last-used":
                return {"UserName": f"owner-of-{options['access-key-id']}"}
            case "get-role":
                return {"Role": {"Arn": role, "AssumeRolePolicyDocument": self.roles[role]}}
            case "update-assume-role-policy":
                self.roles[role] = json.loads(self._read(options["policy-document"]))
            case _:
                raise NotImplementedError(words)
        return None

    def _s3api(self, words, options):
        match words[1]:
            case "get-bucket-lifecycle-configuration":
                return self._rules(options["bucket"], "An error occurred (NoSuchLifecycleConfiguration)")
            case "put-bucket-lifecycle-configuration":
                self.documents[options["bucket"]] = self._read(options["lifecycle-configuration"])
            case _:
                raise NotImplementedError(words)
        return None

    def _eks(self, words, options):
        account = options.get("service-account")
        match words[1]:
            case "list-pod-identity-associations":
                return {
                    "associations": [{"associationId": each} for each in self.identities if each == account]
                }
            case "describe-pod-identity-association":
                return {"association": {"roleArn": self.identities[options["association-id"]]}}
            case "create-pod-identity-association":
                _require(account not in self.identities, "An error occurred (ResourceInUseException)")
                self.identities[account] = options["role-arn"]
            case _:
                raise NotImplementedError(words)
        return None

    def _put_inline_policy(self, kind, options):
        policies, name = self.inline[options[f"{kind}-name"]], options["policy-name"]
        policy = json.loads(self._read(options["policy-document"]))
        size = sum(len("".join(json.dumps(each).split())) for each in (policies | {name: policy}).values())
        _require(size <= _INLINE_QUOTAS[kind], "An error occurred (LimitExceeded)")
        policies[name] = policy

    def _mc(self, words, options):
        match words:
            case ["admin", "policy", "create", _, name, file]:
                self.roles[name] = {self._read(file)}
            case ["admin", "policy", "attach", alias, name]:
                key = (options["user"], name, alias)
                _require(name in self.roles, "The canned policy does not exist.")
                _require(key not in self.bindings, "The specified policy change is already in effect.")
                self.bindings[key].add(None)
            case ["admin", "policy", "info", _, name, "--json"]:
                _require(name in self.roles, "The canned policy does not exist.")
                (policy,) = map(json.loads, self.roles[name])
                policy["Statement"][0]["Resource"] = [policy["Statement"][0]["Resource"]]
                return {"policyInfo": {"Policy": policy}}
            case ["ilm", "rule", "export", bucket]:
                return self._rules(bucket, "The lifecycle configuration does not exist.")
            case ["ilm", "rule", "import", bucket]:
                self.documents[bucket] = self._read("lifecycle.json")
            case _:
                raise NotImplementedError(words)
        return None
