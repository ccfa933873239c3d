"""The values in notifications.md add a receiver's private CA to the public ones."""

import re
import subprocess
from datetime import UTC, datetime
from pathlib import Path

import pytest
import yaml
from tests.deploy.rendering import CHART, container_of, pod_of, render
from tests.harness.certificates import Authority
from tests.harness.http_server import HttpServer, json_response
from tests.harness.receivers import SECRET, Mailbox

from bao_backup.adapters.notify.receivers import open_notifier
from bao_backup.core.errors.configuration import NotificationError
from bao_backup.core.notify.message import Message, MessageKind
from bao_backup.core.notify.receivers import Receiver

PAGE = CHART.parents[1] / "docs/how-to/notifications.md"
MESSAGE = Message(id="1", kind=MessageKind.TEST, time=datetime(2026, 11, 22, tzinfo=UTC), source="a test")


@pytest.mark.servers
def test_the_documented_values_point_ssl_cert_file_at_the_mounted_config_map():
    """The ConfigMap's name and key come from the command in the guide.

    The mount must not hide the system's CAs.
    """
    page = PAGE.read_text(encoding="utf-8")
    name, key = re.search(r"create configmap (\S+) --from-file=(\S+)=.* >> secrets.yaml", page).groups()
    objects = render(yaml.safe_load(re.search(r"```yaml\n(extraVolumes.*?)```", page, re.DOTALL)[1]))
    container = container_of(objects)
    (volume,) = (each for each in pod_of(objects)["volumes"] if each.get("configMap") == {"name": name})
    (mount,) = (each for each in container["volumeMounts"] if each["name"] == volume["name"])
    assert {"name": "SSL_CERT_FILE", "value": f"{mount['mountPath']}/{key}"} in container["env"]
    assert not Path("/etc/ssl/certs").is_relative_to(mount["mountPath"])


def send(scheme, authority):
    """Send a message to a new receiver with a certificate of this CA."""
    context = authority.server_context("receiver")
    if scheme == "mailtos":
        with Mailbox(context=context) as mailbox:
            url = f"mailtos://bao:{SECRET}@127.0.0.1:{mailbox.port}?from=a@example.com&to=b@example.com"
            open_notifier(Receiver("ops", url)).send(MESSAGE)
    else:
        with HttpServer(lambda _: json_response(200, {}), context=context) as hook:
            open_notifier(Receiver("ops", hook.url.replace("https", scheme))).send(MESSAGE)


@pytest.mark.servers
@pytest.mark.parametrize("scheme", ["https", "jsons", "mailtos"])
def test_ssl_cert_file_adds_a_receivers_ca_while_the_system_cas_stay_trusted(scheme, tmp_path, monkeypatch):
    """A folder with hashed names stands in for /etc/ssl/certs. An unknown CA is still rejected."""
    public, private, unknown = (Authority(tmp_path / name, name) for name in ("public", "private", "unknown"))
    subprocess.run(["openssl", "rehash", public.folder], check=True)
    monkeypatch.setenv("SSL_CERT_DIR", str(public.folder))
    monkeypatch.setenv("SSL_CERT_FILE", str(private.ca_file))
    send(scheme, private)
    send(scheme, public)
    with pytest.raises(NotificationError, match="certificate"):
        send(scheme, unknown)
