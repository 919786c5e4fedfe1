"""Restores of DB instances to a moment."""

import datetime

from .poll import until

RESTORABLE_S = 120


def now():
    return datetime.datetime.now(datetime.UTC)


def moment():
    """A time after all that was done before, and before all that is done next. MariaDB's log knows whole seconds."""
    at = now().replace(microsecond=0) + datetime.timedelta(seconds=1)
    until(lambda: now() > at, 2, "the second is over", pause=0.01)
    return at


def wait_restorable(rds, name, at=None):
    """Until an instance can be restored to a moment; to the present one, if none is given."""
    at = at or now()
    return rds.wait(name, lambda found: found.get("LatestRestorableTime", at) > at, f"restorable to {at}", RESTORABLE_S)


def restore(rds, source, name, at=None, **more):
    """Restores the instance that `source` connects to, as it was at a moment or is now. Returns the new database."""
    wait_restorable(rds, source.identifier, at)
    when = {"RestoreTime": at} if at else {"UseLatestRestorableTime": True}
    rds.api.restore_db_instance_to_point_in_time(
        SourceDBInstanceIdentifier=source.identifier, TargetDBInstanceIdentifier=name, **when, **more
    )
    ended = rds.wait(name, lambda found: found["DBInstanceStatus"] in ("available", "failed"), "restored", RESTORABLE_S)
    assert ended["DBInstanceStatus"] == "available", rds.events(name)
    return type(source)(rds.region, ended)
