"""Generated PartiQL statements on one cell."""

from .calls import MINE, Trait
from .cells import KEPT, OURS

DEPTH_MAX = 3


class Statement:
    """One statement. `traits` says what it names. Its text is drawn from left to right, as parameters go by place."""

    def __init__(self, rng, cell):
        self.rng, self.cell = rng, cell
        self.table = f'"{cell.table.name}"'
        self.parameters, self.traits = [], Trait.NAMES_KEY

    def request(self, text):
        return {"Statement": text} | ({"Parameters": self.parameters} if self.parameters else {})

    def value(self, text):
        if self.rng.random() < 0.7:
            return f"'{text}'"
        self.parameters.append({"S": text})
        return "?"

    def name(self, text):
        return self.rng.choice([text, f'"{text}"'])

    def attribute(self):
        self.traits |= Trait.NAMES_ATTRIBUTE
        return self.name(self.cell.attribute)

    def filter(self):
        """A condition on no partition key, which the kept items meet."""
        forms = [
            lambda: f"sk = {self.value(KEPT)}",
            lambda: f"sk > {self.value('a')}",
            lambda: "tier IS NOT MISSING",
            lambda: f"begins_with({self.attribute()}, {self.value('marker')})",
            lambda: f"NOT {self.attribute()} = {self.value('none')}",
        ]
        return self.rng.choice(forms)()

    def keyed(self, partition, depth):
        """A condition in which each alternative fixes the partition key: no full scan, by the DynamoDB guide."""
        one, two = self.rng.sample([partition, OURS if partition == MINE else MINE], 2)
        forms = [
            lambda: f"{self.name('pk')} = {self.value(partition)}",
            lambda: f"{self.value(partition)} = {self.name('pk')}",
            lambda: f"{self.name('pk')} IN [{self.value(one)}, {self.value(two)}]",
        ]
        nested = [
            lambda: f"{self.keyed(one, depth - 1)} OR {self.keyed(two, depth - 1)}",
            lambda: f"({self.keyed(one, 0)}) OR ({self.keyed(two, depth - 1)})",
            lambda: f"({self.keyed(partition, depth - 1)}) AND {self.filter()}",
            lambda: f"{self.filter()} AND ({self.keyed(partition, depth - 1)})",
        ]
        return self.rng.choice(nested if depth else forms)()

    def scanning(self):
        self.traits &= ~Trait.NAMES_KEY
        forms = [
            self.filter,
            lambda: f"pk >= {self.value(self.cell.partition)}",
            lambda: f"{self.keyed(MINE, 0)} OR {self.filter()}",
        ]
        return self.rng.choice(forms)()

    def whole_key(self, sort):
        parts = self.rng.sample([("pk", self.cell.partition), ("sk", sort)], 2)
        return " AND ".join(f"{self.name(name)} = {self.value(text)}" for name, text in parts)

    def columns(self):
        self.traits |= Trait.READS
        if self.rng.random() < 0.3:
            self.traits |= Trait.WHOLE_ITEMS
            return "*"
        return self.rng.choice(["", "pk, "]) + self.attribute()

    def search(self):
        columns, index = self.columns(), self.rng.choice(["", "", '."local"'])
        scans = self.rng.random() < 0.15
        where = self.scanning() if scans else self.keyed(self.cell.partition, self.rng.randint(0, DEPTH_MAX))
        return self.request(f"SELECT {columns} FROM {self.table}{index} WHERE {where}")

    def get(self):
        return self.request(f"SELECT {self.columns()} FROM {self.table} WHERE {self.whole_key(KEPT)}")

    def write(self):
        table, cell = self.table, self.cell
        self.traits |= Trait.NAMES_ATTRIBUTE
        forms = [
            lambda: f"UPDATE {table} SET {self.attribute()} = {self.value('new')} WHERE {self.whole_key(cell.written)}",
            lambda: f"UPDATE {table} REMOVE {self.attribute()} WHERE {self.whole_key(cell.written)}",
            lambda: f"UPDATE {table} SET copied = {self.attribute()} WHERE {self.whole_key(cell.written)}",
            lambda: f"DELETE FROM {table} WHERE {self.whole_key(cell.written)} AND {self.attribute()} IS NOT MISSING",
            lambda: (
                f"INSERT INTO {table} VALUE "
                f"{{'pk': {self.value(cell.partition)}, 'sk': 'scratch', '{cell.attribute}': 'new'}}"
            ),
        ]
        return self.request(self.rng.choice(forms)())
