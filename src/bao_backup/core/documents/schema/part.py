"""The base of every part of a document, and the annotations of its fields.

Types, limits and descriptions are msgspec annotations. The reader (`parsing`) and the CRD's schema are made
from them. Runs load this module without either.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Annotated, ClassVar, Self

from msgspec import Meta

from bao_backup.core.documents.schema.checks import TextRule
from bao_backup.core.documents.schema.rules import Rule
from bao_backup.core.values import Value

#: Marks a default that the CRD's schema contains, too, like the existing operator's. The API server writes it
#: into documents. Other defaults are only described, so that documents stay as people wrote them.
STORED_DEFAULT = Meta(extra={"stored": True})
#: Marks a number of bytes, which may also be written as "10MiB" or "10MB".
SIZE = Meta(extra={"size": True})
#: A text that may have line breaks and other characters that are not printable.
AnyText = Annotated[str, Meta(extra={"any_text": True})]


def checked(rule: TextRule, description: str) -> Meta:
    """The annotation of a text field with a rule."""
    return Meta(description=description, extra={"rule": rule})


class DocumentPart(Value, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A part of a document: an object with known fields."""

    #: Fields that affect others. If one of them is wrong, `faults` is not called.
    decisive: ClassVar[tuple[str, ...]] = ()
    #: Whether it names an object of the document's namespace. Then it may repeat that as `namespace`.
    is_local: ClassVar[bool] = False
    #: Rules between the fields, for the reader and the CRD.
    rules: ClassVar[tuple[Rule, ...]] = ()

    def faults(self) -> Iterable[tuple[str, str]]:
        """Find problems between the fields: the field's name ("" for the part itself) and the expected value.

        Override this only for checks that no `Rule` can express, or that the API server must not enforce.
        Wrong fields look absent here. A field with a known problem is not reported again.
        """
        return ((rule.field, problem) for rule in self.rules if (problem := rule.problem(self)))

    def canonical(self) -> Self:
        """The same part, with each value in one field, if fields have two names. The part must be valid."""
        return self
