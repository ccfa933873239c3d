"""Plain HTTP is allowed to loopback addresses. For other hosts it must be permitted explicitly."""

import pytest

from bao_backup.core.plain_http import is_remote_plain_http


@pytest.mark.parametrize(
    ("url", "exposed"),
    [
        ("https://s3.example", False),
        ("http://s3.example", True),
        ("HTTP://s3.example:80/path", True),
        (" http://s3.example", True),
        ("http://127.0.0.1:9000", False),
        ("http://127.8.9.10", False),
        ("http://[::1]:9000", False),
        ("http://localhost:8200", False),
        ("http://bucket.LOCALHOST", False),
        ("http://127.0.0.1.example", True),
        ("http://localhost.example", True),
        ("http://10.0.0.1", True),
        ("http://169.254.169.254", True),
        ("http://0.0.0.0", True),
        ("http://[::ffff:10.0.0.1]", True),
        ("unix:///run/openbao.sock", False),
    ],
)
def test_an_http_url_counts_as_remote_plain_http_unless_its_host_is_loopback(url: str, exposed: bool) -> None:
    """A name that merely resembles a loopback name, such as localhost.example, is remote."""
    assert is_remote_plain_http(url) is exposed
