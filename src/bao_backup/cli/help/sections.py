"""Which options the short help shows, and under which title the full help lists each option."""

from __future__ import annotations

#: Command -> the options that `-h` shows, in this order. A command that is missing here shows all of its own.
COMMON_OPTIONS = {
    "init": "--file --address --login --target --schedule --notify --non-interactive",
    "check": "--config --cluster --target --address --kubernetes --output",
    "backup": "--config --cluster --target --encrypt-to --class --silent --output",
    "list": "--config --cluster --target --all-clusters --since --latest --output",
    "show": "--config --cluster --target --output",
    "restore": "--config --cluster --target --before --dry-run --to --init --yes",
    "secrets list": "--config --cluster --unseal-keys --namespace --raw --output",
    "secrets get": "--config --cluster --unseal-keys --namespace --version --field --output",
    "secrets diff": "--config --cluster --unseal-keys --values --output",
    "secrets history": "--config --cluster --unseal-keys --since --values --output",
    "secrets restore": "--config --unseal-keys --to --recursive --into --dry-run --yes",
    "browse": "--config --cluster --target --unseal-keys --server-binary",
    "download": "--config --cluster --target --identity --overwrite",
    "root-token": "--to --ca-file --cancel-open",
    "status": "--state --kubernetes --namespace --events --watch --output",
    "health": "--state --kubernetes --config --target --max-age --output",
    "trigger": "--state --kubernetes --wait --timeout --class",
    "serve": "--config --state --listen --max-runs --log-format --notify-file",
    "operator": "--image --namespace --listen --max-runs --log-format --notify-file",
    "verify": "--config --cluster --target --all --since --identity --output",
    "scrub": "--config --cluster --target --every-days --max-bytes --dry-run",
    "prove": "--config --cluster --target --unseal-keys --static-key --kms",
    "drill": "--config --cluster --target --unseal-keys --canary --server-binary",
    "inspect": "--config --cluster --target --identity --keys --output",
    "diff": "--config --cluster --target --output",
    "report": "--config --cluster --target --since --trusted-key --output",
    "prune": "--config --cluster --target --max-count --keep-daily --max-age --dry-run",
    "pin": "--config --cluster --target --until --reason",
    "unpin": "--config --cluster --target --reason",
    "accept": "--config --cluster --target --reason",
    "discard": "--config --cluster --target --reason --unseal-keys --yes",
    "copy": "--config --cluster --target --into --since --encrypt-to",
    "reseal": "--config --static-key --kms --shares --threshold --file --into",
    "notify test": "--config --notify --notify-file --ping",
    "policy": "--config --cluster --for --target-name --output",
}

#: A command with no more options than this lists them in one section.
SHORT_LIST = 12
#: The section of a command's own options. It comes first.
OWN = "Options"
#: Title -> options that many commands share.
SECTIONS = {
    "Cluster and target": "--config --cluster --secrets --target --target-name --credentials --trusted-key",
    "Server": "--address --to --token-file --ca-file --server-name --allow-insecure --follow-leader",
    "Keys": "--identity --identity-secret --encrypt-to --unseal-keys --namespace-keys --static-key"
    " --kms --kms-endpoint --transit --transit-token --transit-ca",
    "Kubernetes": "--kubernetes --kubeconfig --context",
    "Notifications": "--notify --notify-file --notify-config-map --ping --page-url",
    "Output": "--output --json --result --log-format --quiet --silent --verbose -h --help",
}
#: Option -> the title of its section.
TITLES = {name: title for title, names in SECTIONS.items() for name in names.split()}
