"""What a seed stands for: one Deny, and calls that are each drawn for both tenants."""

from dataclasses import replace
from functools import partial
from random import Random

from . import items, nested, requests
from .calls import MINE, THEIRS, Trait
from .denies import DENIES, Expect, draw_deny
from .operations import PAGES, members, offered
from .values import sample

# The services whose calls the console passes on in the SDK's own encoding.
OF_CONSOLE = ("cloudtrail", "dynamodb", "elasticache", "iam", "rds", "rds-data", "secretsmanager")
CONSOLE_SHARE = 0.15
# The shares of allowed slow calls that are made: of a seed's own operations, and of the routes that every seed has.
SLOW_OPERATIONS_SHARE, SLOW_ROUTES_SHARE = 0.25, 0.06
SEARCHES = 8


def drawer(service, operation, places=("table",)):
    """The function that draws a call of an operation, from a generator and a tenant."""
    if service == "console":
        return partial(nested.page, name=operation)
    if service == "dynamodb" and operation in items.ITEM_OPERATIONS:
        return partial(items.draw, operation=operation, kinds=places)
    if operation == "ImportTable":
        return nested.import_table
    return partial(requests.draw, service=service, operation=operation)


def _share(seed):
    """Seven seeds in a row share all operations between them."""
    turn, place = divmod(seed - 1, len(DENIES))
    everything = [*offered(), *PAGES]
    Random(turn).shuffle(everything)
    return everything[place :: len(DENIES)]


def _routes(places):
    """The drawers of the calls that move data."""
    of_items = [("dynamodb", name) for name in [*items.ITEM_OPERATIONS, *["ExecuteStatement"] * SEARCHES]]
    movers = [pair for pair in offered() if requests.sources(*pair)]
    return [*(drawer(*pair, places) for pair in of_items + movers), *nested.NESTED]


def _twins(rng, draw):
    """The same call for the denied tenant and for the user's."""
    seed, by_console = rng.random(), rng.random() < CONSOLE_SHARE
    calls = [draw(Random(seed), tenant) for tenant in (THEIRS, MINE)]
    return [replace(call, by_console=by_console and call.service in OF_CONSOLE) for call in calls]


def _playable(deny, twins, may_be_slow):
    """An allowed change of the denied tenant's resources is left out, because their state is compared."""
    theirs, mine = twins
    if theirs != mine and (deny.expect(theirs) is Expect.REFUSAL or Trait.READS in theirs.traits):
        yield theirs
    if may_be_slow or Trait.SLOW not in mine.traits:
        yield mine


def draw_seed(seed):
    """The Deny and the calls."""
    rng, deny, calls = Random(f"seed {seed}"), draw_deny(seed), []
    for pair in _share(seed):
        calls += _playable(deny, _twins(rng, drawer(*pair, deny.places)), rng.random() < SLOW_OPERATIONS_SHARE)
    for draw in _routes(deny.places):
        calls += _playable(deny, _twins(rng, draw), rng.random() < SLOW_ROUTES_SHARE)
    # Refusals are cheap, so each seed tries every operation that its Deny closes for the denied tenant alone.
    for pair in offered():
        theirs, mine = _twins(rng, drawer(*pair, deny.places))
        if deny.expect(theirs) is Expect.REFUSAL and deny.expect(mine) is not Expect.REFUSAL:
            calls.append(theirs)
    rng.shuffle(calls)
    return deny, calls


def draw_least(seed):
    """The calls that a seed makes with their least policies: the user's own, of the seed's share of the operations."""
    rng, calls = Random(f"least {seed}"), []
    for service, operation in _share(seed):
        call = drawer(service, operation)(rng, MINE)
        is_left_out = Trait.SLOW in call.traits and rng.random() >= SLOW_OPERATIONS_SHARE
        if service == "console" or Trait.MISDIRECTED in call.traits or is_left_out:
            continue
        tags = {name: sample(shape) for name, shape in members(service, operation).items() if name.lower() == "tags"}
        calls.append(replace(call, arguments=rng.choice([{}, tags]) | call.arguments))
    return calls
