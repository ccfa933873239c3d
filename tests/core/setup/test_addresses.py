"""Which addresses a new document gets."""

import pytest

from bao_backup.core.setup.addresses import choose_addresses, missing_from


def urls(hosts):
    """Return an address for each space-separated host."""
    return tuple(f"https://{host}:8200" for host in hosts.split())


@pytest.mark.parametrize(
    ("given", "confirmed", "nodes", "chosen"),
    [
        pytest.param("balancer", "a b c", 3, "a b c", id="all answer"),
        pytest.param("balancer", "", 3, "balancer", id="none answers"),
        pytest.param("a", "a b", 3, "a b", id="one is down"),
        pytest.param("a b c", "a b", 2, "a b c", id="a given one is down, and no longer listed"),
        pytest.param("a b c", "balancer", 3, "a b c balancer", id="all advertise the balancer"),
        pytest.param("name", "a", 1, "name", id="a single node"),
    ],
)
def test_given_addresses_are_replaced_only_by_a_complete_list_of_confirmed_nodes(
    given, confirmed, nodes, chosen
):
    """This chooses the server addresses of a new document.

    If the list is incomplete, the confirmed addresses are added to the given ones. A single node keeps its
    address.
    """
    assert choose_addresses(urls(given), urls(confirmed), nodes) == urls(chosen)


def test_comparing_addresses_ignores_case_and_a_trailing_slash_but_not_the_port():
    assert missing_from(urls("a"), ["https://A:8200/", "https://a:8300"]) == ("https://a:8300",)
