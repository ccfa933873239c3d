"""A development server: speaks OpenBao's API as far as backups need it, and sends genuine archives.

For demonstrations and tests. It keeps nothing on disk, listens on loopback only, and its encryption protects
nothing: never put a real secret into it.
"""

from bao_backup.adapters.devserver.node import DevelopmentServer, serve_development
from bao_backup.adapters.devserver.state import DevelopmentCluster

__all__ = ["DevelopmentCluster", "DevelopmentServer", "serve_development"]
