"""What the measurements ask of Quorate and of the tools that it is compared with."""

from datetime import datetime
from typing import Protocol

from .servers import Server


class Side(Protocol):
    """One server with its way of backing up. It begins empty, and without backups."""

    name: str
    server: Server

    def end_loading(self) -> None:
        """Gives the server the settings that it is measured with."""

    def back_up(self) -> None:
        """Takes the first backup, and keeps the log from then on."""

    def back_up_again(self) -> None:
        """Takes a backup that stores only what changed, as far as the tool can."""

    def stored_bytes(self) -> int:
        """The size of all backups, without the archived log."""

    def wait_archived(self, moment: datetime) -> None:
        """Returns when `moment` can be restored."""

    def restore(self, moment: datetime | None) -> Server:
        """Restores the first backup, and its log up to `moment` if there is one. The server takes writes."""

    def discard_restored(self) -> None:
        """Removes the restored server."""
