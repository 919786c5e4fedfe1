"""What a workload is made of: statements of clients, and actions of the service between them."""

from dataclasses import dataclass

FIRST_DATABASE = "shop"
_SHOWN_CHARACTERS_MAX = 1_000


@dataclass(frozen=True)
class Statement:
    text: str
    database: str = FIRST_DATABASE
    # Statements with the same database and session share a connection.
    session: int = 1
    # The grammar's rule or the foreign file that it comes from.
    source: str = ""
    # What a `COPY ... FROM STDIN` reads.
    copied: str | None = None

    def __str__(self):
        text = self.text
        if len(text) > _SHOWN_CHARACTERS_MAX:
            text = f"{text[:_SHOWN_CHARACTERS_MAX]}… /* {len(text)} characters */"
        session = f", session {self.session}" if self.session != 1 else ""
        return f"{text};  -- {self.source}, in {self.database}{session}"


# In place of a statement's text: the client closes this session.
DISCONNECT = "/* disconnect */"


@dataclass(frozen=True)
class Action:
    name: str

    def __str__(self):
        return f"-- {self.name}"


# The contents are recorded at these two, and restored when the workload has ended.
SNAPSHOT, MOMENT = Action("snapshot"), Action("moment")
FAILOVER, KILL_ZONE, REBOOT = Action("failover"), Action("kill of the primary's zone"), Action("reboot")
CHANGE_CLASS, UPGRADE, NEW_REPLICA = Action("class change"), Action("minor upgrade"), Action("new replica")
