"""Finds the folders in which a restore looks for the backups to pin."""

from typing import NamedTuple

from bao_backup.core.catalog.names import folder_of
from bao_backup.core.restore.settings import BackupLocation, RestoreSettings


class Place(NamedTuple):
    """A folder that may have backups of the restored cluster."""

    location: BackupLocation
    folder: str
    #: Whether the restore may read from it. Otherwise it is the overwritten cluster's, such as staging's.
    is_source: bool = True
    #: Whether it needs no pin of its own: it takes no backups itself, or no known retention applies to it.
    is_optional: bool = False

    def is_at(self, location: BackupLocation | None) -> bool:
        """Whether this is the location's own folder."""
        return self.location == location and self.folder == self.location.prefix


def find_places(settings: RestoreSettings, stored_key: str | None) -> list[Place]:
    """Return the places, the primary target first.

    `stored_key` is the restored backup's. It is None for a file, and for another tool's snapshot.
    """
    places = [
        Place(other.location, other.location.prefix, is_optional=other.keeps_everything or not other.fallback)
        for other in settings.other_sources
    ]
    if settings.source and stored_key:
        places.insert(0, Place(settings.source, folder_of(stored_key)))
    if own := settings.own_backups:
        sources = [place.location for place in places]
        places[:0] = (
            Place(location, location.prefix, is_source=False)
            for location in (own.location, *own.fallbacks)
            if location not in sources
        )
    return [place for place in places if not stored_key or place.folder == folder_of(stored_key)]
