"""When the warning about an expiring credential starts, and which credentials cause no warning."""

import random
from base64 import b64decode, b64encode
from datetime import UTC, datetime, timedelta

import pytest
from cryptography import x509
from tests.harness.certificates import Authority

from bao_backup.adapters.storage import find_credential_expiries
from bao_backup.core.documents.provider_options import AzureOptions
from bao_backup.core.documents.target import Target
from bao_backup.core.schedule.credential_expiry import (
    Credential,
    Expiry,
    build_expiry,
    is_warning_due,
    merge_expiries,
    warning_start,
)
from bao_backup.core.schedule.cron import Schedule
from bao_backup.core.storage.providers import Provider
from bao_backup.net.tls import parse_validity_periods

END = datetime(2027, 3, 10, 12, tzinfo=UTC)
HOUR, DAY = timedelta(hours=1), timedelta(days=1)


@pytest.mark.parametrize(
    ("schedule", "start"),
    [
        (None, END - 14 * DAY),
        ("@hourly", END - 14 * DAY),
        ("@weekly", END - 14 * DAY),
        ("@monthly", datetime(2027, 2, 1, tzinfo=UTC)),
        ("0 12 10 * *", datetime(2027, 1, 10, 12, tzinfo=UTC)),
        ("@yearly", datetime(2026, 1, 1, tzinfo=UTC)),
    ],
)
def test_a_credential_warns_14_days_or_two_slots_before_expiry_whichever_is_earlier(schedule, start):
    """A slot at the moment of expiry does not count."""
    assert warning_start(Expiry(subject="CA", time=END), schedule and Schedule.parse(schedule)) == start


@pytest.mark.parametrize(("period", "due"), [(25 * HOUR, False), (23 * HOUR, True)])
def test_a_periodic_token_warns_early_only_if_it_expires_before_the_next_slot(period, due):
    """Each run renews the token. Once it has expired, the warning is always due."""
    token = Expiry(subject="Token", time=END + period, renewed=END)
    assert is_warning_due(token, Schedule.parse("0 12 * * *"), END) is due
    assert is_warning_due(token, Schedule.parse("0 12 * * *"), END + period)


@pytest.mark.parametrize(
    ("ends", "issued", "expected"),
    [
        pytest.param([48, 48, 48], None, [True, True, True], id="nobody replaces it"),
        pytest.param([0.5, 1.5, 2.5], None, [True, False, False], id="an agent gives each run a new one"),
        pytest.param([3, 4.5, 4.5, 4.5, 4.5], END, [True, False, False, False, True], id="the agent stops"),
        pytest.param([3, 100, 100], None, [True, False, True], id="a person makes another short one"),
        pytest.param([48, 2000, 48], None, [True, False, True], id="replaced by a long one, and back"),
        pytest.param([48, 49, 49], END - 300 * DAY, [True, True, True], id="another node's certificate"),
    ],
)
def test_a_short_lived_credential_warns_unless_hourly_runs_see_it_being_rotated(ends, issued, expected):
    """`ends` holds the expiry that each run sees, in hours after the first run.

    A long-lived credential still warns if its expiry moves, since each node has its own certificate.
    """
    known, due = (), []
    for run, hours in enumerate(ends):
        now = END + run * HOUR
        known = merge_expiries(known, build_expiry(Credential.TOKEN, END + hours * HOUR, issued), now)
        due.append(is_warning_due(known[0], Schedule.parse("@hourly"), now))
    assert due == expected


#: Each run is (its hour, the hour of the token's creation, the hour of its expiry). The string has "!" for
#: each run that warns.
TOKENS = {
    "periodic: outlives its period": ([(0, 0, 2), (3, 0, 5), (4, 0, 6)], "!.."),
    "periodic: only runs renew it": ([(0, 0, 2), (1, 0, 3), (2.5, 0, 4.5)], "!!!"),
    "periodic: a person replaces it too late": ([(0, 0, 2), (3, 3, 5), (4, 3, 6)], "!!!"),
    "periodic: a person takes over": ([(0, 0, 2), (3, 0, 5), (4, 4, 6)], "!.!"),
    "periodic: the new one has outlived its period": ([(0, 0, 2), (9, 1, 11), (10, 1, 12)], "!.."),
    "periodic agent: restarts": ([(0, 0, 2), (1, 1, 3), (2, 1, 4)], "!.."),
    "login agent: renews, and logs in again": ([(0, 0, 2), (3, 0, 5), (4, 0, 5), (9, 9, 11)], "!..."),
    "login agent: stops": ([(0, 0, 2), (3, 0, 5), (4.9, 0, 5)], "!.!"),
    "login: a person replaces it": ([(0, 0, 2), (1, 1, 3), (2, 1, 3)], "!!!"),
    "login: a script replaces it now and then": (
        [(0, 0, 50), (1, 1, 51), (2, 1, 51), (3, 3, 53), (4, 3, 53)],
        "!!!..",
    ),
    "created: a person replaces it": ([(0, 0, 2), (3, 3, 50), (4, 3, 50), (5, 5, 90)], "!!!!"),
    "created: a script replaces it, and stops": ([(0, 0, 2), (3, 3, 5), (6, 6, 8), (7, 6, 8)], "!!.!"),
    "created: the server rounds its end": ([(0, 0, 2), (1, 0, 2 + 1 / 3600)], "!!"),
}


@pytest.mark.parametrize("case", TOKENS)
def test_a_tokens_expiry_warning_stops_only_on_evidence_of_automatic_renewal(case):
    """One replacement alone is no evidence, because a person may have made it.

    Evidence is that the token is extended between runs or is an agent's, or that a short-lived token is
    replaced twice. The next slot is at hour 24.
    """
    runs, expected = TOKENS[case]
    kind = case.partition(":")[0]
    known, due = (), ""
    for run in runs:
        now, created, end = (END + hour * HOUR for hour in run)
        token = Expiry(
            subject="Token",
            time=end,
            created=created,
            issued=end - 2 * HOUR if "login" in kind else None,
            renewed=now if "periodic" in kind else None,
            agent="agent" in kind,
        )
        known = merge_expiries(known, [token], now)
        due += "!" if is_warning_due(known[0], Schedule.parse("0 12 * * *"), now) else "."
    assert due == expected


def test_a_periodic_token_that_an_agent_renews_still_warns_of_its_max_ttl():
    """No renewal extends `explicit_max_ttl`."""
    known = ()
    for now in (END, END + DAY, END + 2 * DAY):
        period = Expiry(subject="Token", time=now + HOUR, renewed=now, created=END, agent=True)
        limit = Expiry(subject="Token", time=END + 9 * DAY, issued=END, created=END, agent=True)
        known = merge_expiries(known, [period, limit], now)
    assert [is_warning_due(each, Schedule.parse("@daily"), now) for each in known] == [False, True]


def test_an_expiry_in_the_year_9999_is_treated_as_no_expiry():
    """A run's result that contained such a time could not be decoded."""
    assert build_expiry(Credential.CA, datetime(9999, 12, 31, tzinfo=UTC)) == ()


@pytest.mark.parametrize("days", [2, 365 * 60], ids=["UTCTime", "GeneralizedTime"])
def test_the_validity_period_of_each_certificate_in_a_pem_text_is_parsed(tmp_path, days):
    """A truncated or corrupted certificate raises no exception. A corrupted one does not hide the next."""
    pem = Authority(tmp_path, days=days).ca_file.read_text()
    real = x509.load_pem_x509_certificate(pem.encode())
    assert (
        parse_validity_periods(f"a comment\n{pem}{pem}")
        == ((real.not_valid_before_utc, real.not_valid_after_utc),) * 2
    )
    trusted = pem.replace("CERTIFICATE", "TRUSTED CERTIFICATE")
    assert parse_validity_periods(trusted) == parse_validity_periods(pem)
    first, *body, last = pem.splitlines()
    dice = random.Random(days)
    for _ in range(300):
        der = bytearray(b64decode("".join(body)))
        der[dice.randrange(120)] = dice.randrange(256)
        assert (
            len(parse_validity_periods(f"{first}\n{b64encode(der[: dice.randrange(500)]).decode()}\n{last}"))
            <= 1
        )
        assert len(parse_validity_periods(f"{first}\n{b64encode(der).decode()}\n{last}\n{pem}")) >= 1


@pytest.mark.parametrize(
    ("credentials", "end"),
    [
        ({"sasToken": "?sv=1&se=2027-03-10T12%3A00%3A00Z&sig=x"}, END),
        ({"sasToken": "sv=1&se=2027-03-10&sig=x"}, END - 12 * HOUR),
        ({"sasToken": "sv=1&se=2028-01-01&ske=2027-03-10T12:00Z&sig=x"}, END),
        ({"connectionString": "AccountName=a;SharedAccessSignature=sv=1&se=2027-03-10T12:00Z&sig=x"}, END),
        ({"sasToken": "sv=1&si=stored-policy&sig=x"}, None),
        ({"accountKey": "a2V5"}, None),
    ],
)
def test_an_azure_sas_expiry_is_read_from_the_token_or_the_connection_string(credentials, end):
    """The earlier of `se` and `ske` applies. A stored policy or an account key gives no expiry."""
    target = Target(provider=Provider.AZURE, bucket="backups", azure=AzureOptions(storage_account="a"))
    assert find_credential_expiries(target, credentials) == build_expiry(Credential.SAS, end)
