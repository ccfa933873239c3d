"""Every storage provider has a record of facts, an adapter and policies."""

from pathlib import Path

import pytest
from msgspec import structs

from bao_backup.adapters.storage import load_adapter
from bao_backup.adapters.storage.adapter import StoreAdapter
from bao_backup.core.documents.target import Target
from bao_backup.core.policies.stores import StorePolicies, load_policies
from bao_backup.core.storage.providers import Provider


@pytest.mark.parametrize("provider", Provider)
def test_each_provider_has_an_adapter_policies_and_facts_that_name_existing_fields(
    provider: Provider,
) -> None:
    """The facts name the target fields that only this provider has, that it lacks, and that its URL sets.

    Each must be a field of `Target`. The adapter and the policies matter because a run or a policy for the
    provider would fail with an ImportError without them.
    """
    assert isinstance(load_adapter(provider), StoreAdapter)
    assert isinstance(load_policies(provider), StorePolicies)
    facts = provider.facts
    fields = {field.encode_name for field in structs.fields(Target)}
    by_url = {path.partition(".")[0] for path in facts.url_options.values()}
    assert {*facts.exclusive_fields, *facts.unsupported_fields, *by_url} <= fields


def test_each_provider_has_a_different_url_scheme() -> None:
    """A target URL must identify exactly one provider."""
    assert len({provider.facts.scheme for provider in Provider}) == len(Provider)


def test_the_options_page_shows_a_dash_exactly_for_providers_that_lack_an_option() -> None:
    """The test covers the rows of the target options that at least one storage provider does not support."""
    page = (Path(__file__).parents[2] / "docs/reference/options.md").read_text(encoding="utf-8")
    table = page.partition("| field | S3 | Google Cloud | Azure | folder |\n")[2].partition("\n\n")[0]
    rows = [line.strip("| ").split(" | ") for line in table.splitlines()]
    columns = (Provider.S3, Provider.GCS, Provider.AZURE, Provider.FILE)
    for option in {option for provider in Provider for option in provider.facts.unsupported_fields}:
        [cells] = [cells for names, *cells in rows if f"`{option}" in names]
        dashed = {provider for provider, cell in zip(columns, cells, strict=True) if cell.startswith("-")}
        assert dashed == {provider for provider in Provider if option in provider.facts.unsupported_fields}, (
            option
        )
