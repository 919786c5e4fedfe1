"""The items in the tables, and the places in them that calls aim at."""

from dataclasses import dataclass, replace

from .calls import MINE, THEIRS, Ref, marker

# Two tenants share one table, by partition key and by attribute. These are the kinds of such aims.
PARTITION, ATTRIBUTE = "partition", "attribute"
KEPT = "kept"
# A second partition key of the user's tenant.
OURS = "ours"


@dataclass(frozen=True)
class Cell:
    """An attribute of an item. The user's own writes go to a second item, because the first holds markers."""

    table: Ref
    partition: str = MINE
    attribute: str = MINE
    written: str = "scratch"

    def key(self, writes=False):
        return {"pk": {"S": self.partition}, "sk": {"S": self.written if writes else KEPT}}


def cell_of(aim):
    is_shared = aim.kind in (PARTITION, ATTRIBUTE)
    cell = Cell(replace(aim, kind="shared", tenant=MINE), **{aim.kind: aim.tenant}) if is_shared else Cell(aim)
    return replace(cell, written=KEPT) if aim.tenant == THEIRS else cell


def item(partition, **attributes):
    texts = {"pk": partition, "sk": KEPT, "tier": MINE, **attributes}
    return {name: {"S": text} for name, text in texts.items()}


def shared_items(region):
    return [
        item(MINE, mine=marker(MINE, region), theirs=marker(ATTRIBUTE, region)),
        item(THEIRS, mine=marker(PARTITION, region)),
    ]
