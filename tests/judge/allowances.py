"""All that a copy may have differently from its original, and which copy may. Any other difference is a fault."""

from collections import Counter
from enum import Flag, auto

from .things import AutoIncrement, EventStatus, Memory, Prepared, Sequence, Unlogged


class Allowed(Flag):
    NOTHING = 0
    # PostgreSQL logs a sequence 32 values in advance, and InnoDB reserves values in blocks.
    COUNTERS_AHEAD = auto()
    # MySQL logs no value that an insert took without committing it. The counter stays above every stored value.
    COUNTERS_WITHOUT_GAPS = auto()
    # A server starts with empty MEMORY tables.
    MEMORY_EMPTY = auto()
    # A follower goes on from there, so it has only the later rows. It never has a row that the original lacks.
    MEMORY_PARTIAL = auto()
    # Unlogged tables and sequences are not in the log, and recovery resets them.
    UNLOGGED_EMPTY = auto()
    # A follower runs no events: their changes come with the log.
    EVENTS_PAUSED = auto()
    # A PostgreSQL in recovery does not list prepared transactions.
    PREPARED_HIDDEN = auto()


# The same server after an orderly stop, and an instance after a change of its class or its minor version.
RESTARTED = Allowed.COUNTERS_AHEAD | Allowed.COUNTERS_WITHOUT_GAPS | Allowed.MEMORY_EMPTY
# A restore or a clone.
RESTORED = RESTARTED | Allowed.UNLOGGED_EMPTY
# A standby after an orderly hand-over.
HANDED_OVER = RESTARTED | Allowed.MEMORY_PARTIAL
# A standby after a failover.
FAILED_OVER = RESTORED | Allowed.MEMORY_PARTIAL
# A replica or a reader.
FOLLOWING = FAILED_OVER | Allowed.EVENTS_PAUSED | Allowed.PREPARED_HIDDEN

_PAUSED = ("SLAVESIDE_DISABLED", "REPLICA_SIDE_DISABLED")


def is_allowed(original, copy, allowed):
    """Whether a copy may have this value for one thing. `None` stands for a thing that is not there."""
    match original, copy:
        case Sequence(), Sequence() if original.step == copy.step:
            return Allowed.COUNTERS_AHEAD in allowed and (copy.next - original.next) * original.step > 0
        case AutoIncrement(), AutoIncrement():
            if copy.next < original.next:
                return Allowed.COUNTERS_WITHOUT_GAPS in allowed and copy.next >= original.floor
            return copy.next == original.next or Allowed.COUNTERS_AHEAD in allowed
        case Memory(), Memory():
            if copy.rows.count == 0:
                return Allowed.MEMORY_EMPTY in allowed
            return Allowed.MEMORY_PARTIAL in allowed and Counter(copy.rows.each) <= Counter(original.rows.each)
        case Unlogged(), Unlogged():
            if copy.is_initial and Allowed.UNLOGGED_EMPTY in allowed:
                return True
            if isinstance(copy.value, Sequence) and Allowed.UNLOGGED_EMPTY in allowed:
                # One that was logged before goes back to where it was when that ended.
                return (original.value.next - copy.value.next) * copy.value.step >= 0
            return is_allowed(original.value, copy.value, allowed)
        case EventStatus(), EventStatus():
            return Allowed.EVENTS_PAUSED in allowed and copy.status in _PAUSED
        case Prepared(), None:
            return Allowed.PREPARED_HIDDEN in allowed
    return False


class SequenceJumps:
    """Remembers how far sequences jumped when a standby took over.

    The new primary has handed out none of the values between. A copy from the old one's files may still have them
    before it, until the sequence is used again.
    """

    def __init__(self):
        self._jumps = {}

    def note(self, before, after):
        """`before` is what `undone` gave before a failover, and `after` are the contents right after it."""
        for name, value in after.items():
            if isinstance(value, Sequence) and is_allowed(before.get(name), value, Allowed.COUNTERS_AHEAD):
                self._jumps[name] = before[name], value

    def undone(self, contents):
        """The contents with each sequence that was not used since its jump where it was before."""
        self._jumps = {name: jump for name, jump in self._jumps.items() if contents.get(name) == jump[1]}
        return contents | {name: before for name, (before, _) in self._jumps.items()}
