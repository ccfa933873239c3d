"""How often and how long requests are retried, on a clock that only the test moves."""

import pytest

from bao_backup.adapters.storage.http.connection import call_with_retries, retry_options
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.storage import StorageUnavailableError


@pytest.mark.parametrize(
    ("target", "seconds", "of_library", "calls", "retries"),
    [
        pytest.param(Target(), 60, 0, 2, 1, id="a timeout, with the defaults"),
        pytest.param(Target(request_timeout_seconds=3600), 3600, 0, 2, 1, id="a long timeout"),
        pytest.param(Target(), 0, 0, 6, 5, id="quick failures"),
        pytest.param(Target(), 25, 0, 4, 3, id="slow failures"),
        pytest.param(Target(), 0, 2, 2, 5, id="the library's retries count"),
        pytest.param(Target(), 120, 1, 1, 1, id="the library's time counts"),
    ],
)
def test_retries_of_a_failing_request_stop_at_the_count_or_time_limit(
    target, seconds, of_library, calls, retries
):
    """In `call_with_retries`, the storage library's own retries and time count towards both limits.

    Each call takes `seconds`, during which the library retries `of_library` times.
    """
    passed = []

    def act():
        passed.append(seconds)
        error = StorageUnavailableError("ask", "not now")
        error.retries = of_library
        raise error

    with pytest.raises(StorageUnavailableError) as raised:
        call_with_retries(act, target, lambda _seconds: None, lambda: sum(passed))
    assert (len(passed), raised.value.retries) == (calls, retries)


@pytest.mark.parametrize(("timeout", "window", "seconds"), [(60, 60, 120), (3600, 60, 600), (5, 3600, 3600)])
def test_the_librarys_retry_window_is_extended_by_a_request_timeout_up_to_ten_minutes(
    timeout, window, seconds
):
    """The limit exists because the storage library does not sign a request again when it retries.

    A longer window that the target itself sets is kept.
    """
    target = Target(request_timeout_seconds=timeout, retry_timeout_seconds=window)
    assert retry_options(target)["retry_timeout"].total_seconds() == seconds


@pytest.mark.parametrize(("window", "pause"), [(3600, 1.0), (60, 1.0), (10, 1.0), (3, 0.3), (1, 0.1)])
def test_patient_retries_lengthen_the_first_pause_to_a_tenth_of_the_window_up_to_1s(window, pause):
    """A backup uses patient retries to outlast a restart of the store.

    They apply to the library's requests and ours. An ordinary target's first pause is 0.1 s.
    """
    plain = Target(retry_timeout_seconds=window)
    patient = plain.with_patient_retries()
    assert retry_options(plain)["backoff"]["init_backoff"].total_seconds() == 0.1
    assert retry_options(patient)["backoff"]["init_backoff"].total_seconds() == pause

    def fail():
        raise StorageUnavailableError("ask", "503")

    pauses = []
    with pytest.raises(StorageUnavailableError):
        call_with_retries(fail, patient, pauses.append, lambda: 0)
    assert (len(pauses), pauses[0], min(pauses)) == (5, pause, pause)
