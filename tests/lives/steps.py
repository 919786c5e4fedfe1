"""The steps of a life, and how a seed gives them. No server is asked, so any part of a life can be played alone."""

import random
from dataclasses import dataclass

KILL_ZONE = "kill of a zone"
_FAULT_SHARE = 0.12
_SECOND_CALL_SHARE = 0.15


@dataclass(frozen=True)
class Step:
    # The name of a method that is marked as a `move`.
    move: str
    # The move draws its values from this.
    seed: int
    # `KILL_ZONE`, or another move, while this one is under way.
    meanwhile: str | None = None

    def __str__(self):
        return f"{self.move}:{self.seed}" + (f":{self.meanwhile.replace(' ', '-')}" if self.meanwhile else "")

    @staticmethod
    def parse(text):
        move, seed, *rest = text.split(":")
        return Step(move, int(seed), rest[0].replace("-", " ") if rest else None)


def move(weight, is_one_call=False):
    """Marks a method of a life, which takes a `Random`. A move of one call can also come in the middle of another."""

    def mark(method):
        method.weight, method.is_one_call = weight, is_one_call
        return method

    return mark


def moves_of(life):
    found = ((name, getattr(life, name)) for name in dir(life))
    return {name: method for name, method in found if hasattr(method, "weight")}


def draw_steps(life, seed, count):
    """`life` is a class."""
    dice, moves = random.Random(seed), moves_of(life)
    # Each seed favours other moves, so that rare ones meet.
    weights = [method.weight * dice.choice([0.3, 1, 1, 3]) for method in moves.values()]
    calls = [name for name, method in moves.items() if method.is_one_call]
    shares = [_FAULT_SHARE, _SECOND_CALL_SHARE, 1 - _FAULT_SHARE - _SECOND_CALL_SHARE]
    return [
        Step(name, dice.randrange(10_000), dice.choices([KILL_ZONE, dice.choice(calls), None], shares)[0])
        for name in dice.choices(list(moves), weights, k=count)
    ]
