"""The base of every part of a document, and the annotations of its fields.

Types, limits and descriptions are msgspec annotations. The reader (`parsing`) and the CRD's schema are built
from them. Runs load this module without either.
"""

from collections.abc import Iterable
from typing import Annotated, ClassVar, Self

from msgspec import Meta

from bao_backup.core.documents.schema.checks import TextRule
from bao_backup.core.documents.schema.rules import Rule
from bao_backup.core.values import Value

#: Marks a default that the CRD's schema also contains, like the existing operator's. The API server writes it
#: into documents. Other defaults are only described, so that documents stay as users wrote them.
STORED_DEFAULT = Meta(extra={"stored": True})
#: Marks a number of bytes, which may also be written as "10MiB" or "10MB".
SIZE = Meta(extra={"size": True})
#: A text that may have line breaks and other characters that are not printable.
AnyText = Annotated[str, Meta(extra={"any_text": True})]


def with_rule(rule: TextRule, description: str) -> Meta:
    """Return the annotation for a string field that `rule` validates."""
    return Meta(description=description, extra={"rule": rule})


class DocumentPart(Value, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A part of a document: an object with known fields."""

    #: Fields that others depend on. If one of them is invalid, `find_problems` is not called.
    decisive: ClassVar[tuple[str, ...]] = ()
    #: Whether the part refers to an object in the document's namespace. It may then repeat it as `namespace`.
    is_local: ClassVar[bool] = False
    #: Cross-field rules, for the reader and the CRD.
    rules: ClassVar[tuple[Rule, ...]] = ()

    def find_problems(self) -> Iterable[tuple[str, str]]:
        """Yield (field name, message) for each cross-field problem. The name "" means the part itself.

        Override this only for checks that no `Rule` can express, or that the API server must not enforce.
        Invalid fields look absent here. A field that already has a problem is not reported again.
        """
        return ((rule.field, problem) for rule in self.rules if (problem := rule.problem(self)))

    def canonical(self) -> Self:
        """Return the part with each alias merged into its main field. The part must be valid."""
        return self
