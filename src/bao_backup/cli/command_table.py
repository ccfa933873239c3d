"""The commands, by task. The help lists them from here, so that it imports none of them."""

#: Task -> command -> its module, and its line in the help. The order is that of a new user's needs.
COMMANDS_BY_TASK = {
    "Get started": {
        "init": ("init.command", "Set up backups. For a real cluster, add --production."),
        "check": ("check", "Test the server, login and store of a configuration."),
        "policy": ("policy", "Print least-privilege permissions for the store and the server."),
        "convert": ("convert", "Convert the configuration of another backup tool."),
    },
    "Back up and restore": {
        "backup": ("backup", "Back up a cluster now."),
        "list": ("catalog.list", "List backups."),
        "restore": ("restore.command", "Restore a whole cluster from a backup."),
        "secrets": ("secrets.command", "List, read, compare or restore single secrets from a backup."),
        "download": ("verify.download", "Download a backup to a file, and verify it."),
        "root-token": ("root_token", "Generate a root token from unseal keys, when no login works."),
    },
    "Look at a backup": {
        "show": ("catalog.show", "Show what was recorded about a backup. Downloads no snapshot."),
        "inspect": ("catalog.inspect", "Read a whole snapshot, or a local file, and summarise it."),
        "diff": ("catalog.diff", "Compare two backups. Needs no unseal keys."),
        "browse": ("browse", "Explore a backup with bao or vault, on a throwaway server."),
    },
    "Test backups": {
        "verify": ("verify.verify", "Read backups now, and check their checksums. No unseal keys."),
        "scrub": ("verify.scrub", "Verify only the backups that are due, a few in each run."),
        "prove": ("barrier.prove", "Decrypt a whole backup with your unseal keys. No server."),
        "drill": ("drill", "Restore a backup into a real, isolated server, and query it."),
        "report": ("report", "Report backups and their tests, for an auditor."),
    },
    "Schedule and monitor": {
        "serve": ("serve", "Run scheduled backups on this machine."),
        "operator": ("operator", "Run scheduled backups as Kubernetes Jobs."),
        "status": ("manager.status", "Show the last and next backup of each cluster, and any problems."),
        "health": ("manager.health", "Print one line and an exit code, for monitoring."),
        "trigger": ("manager.trigger", "Ask serve or the operator for a backup now."),
        "notify": ("notify", "Send a test notification."),
    },
    "Keep and delete": {
        "prune": ("retention.prune", "Delete old backups according to the retention policy."),
        "pin": ("retention.pin", "Protect a backup from retention."),
        "unpin": ("retention.pin", "Let retention delete a pinned backup again."),
        "accept": ("retention.accept", "Accept a shrunk or forked backup, so that retention resumes."),
        "discard": ("retention.discard", "Delete damaged, lost or unneeded backups."),
        "copy": ("targets.copy", "Copy backups to a secondary target."),
        "reseal": ("barrier.reseal", "Copy a backup under new unseal keys."),
    },
    "Tools": {
        "key": ("key", "Generate a key that signs backups."),
        "schema": ("schema", "Print the JSON Schema of the configuration, for editors."),
        "crds": ("crds", "Print the Kubernetes CRDs."),
        "completion": ("completion", "Print a shell completion script."),
        "dev-server": ("dev_server", "Run a stand-in for OpenBao, to try bao-backup offline."),
    },
}
COMMANDS = {name: entry for commands in COMMANDS_BY_TASK.values() for name, entry in commands.items()}
#: The commands that `bao-backup -h` describes. It only names the others.
COMMON_COMMANDS = (
    "init",
    "check",
    "backup",
    "list",
    "restore",
    "secrets",
    "serve",
    "status",
    "show",
    "inspect",
    "verify",
    "scrub",
    "prove",
    "drill",
)
