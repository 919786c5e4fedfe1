//! `ConsumedCapacity`: how many units an operation cost.
//!
//! Source: "DynamoDB read and write operations" in the developer guide. A read unit is 4 KB read strongly, half of one
//! eventually; a write unit is 1 KB; transactions cost twice.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

const READ_UNIT_BYTES: u64 = 4_096;
const WRITE_UNIT_BYTES: u64 = 1_024;

/// The level of detail that the request parameter `ReturnConsumedCapacity` asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CapacityDetailLevel {
    None,
    Total,
    Indexes,
}

impl CapacityDetailLevel {
    /// Parses `ReturnConsumedCapacity`, whose value has already been validated.
    pub(crate) fn of(text: Option<&str>) -> CapacityDetailLevel {
        match text {
            Some("TOTAL") => CapacityDetailLevel::Total,
            Some("INDEXES") => CapacityDetailLevel::Indexes,
            _ => CapacityDetailLevel::None,
        }
    }
}

/// Capacity units, counted in halves so that sums are exact.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct CapacityUnits {
    halves: u64,
}

impl CapacityUnits {
    /// The read capacity units for this many bytes.
    pub(crate) fn read(bytes: u64, strong: bool) -> CapacityUnits {
        let units = bytes.div_ceil(READ_UNIT_BYTES).max(1);
        CapacityUnits {
            halves: if strong { units * 2 } else { units },
        }
    }

    /// The write capacity units for an item of this size.
    pub(crate) fn write(bytes: u64) -> CapacityUnits {
        CapacityUnits::whole(bytes.div_ceil(WRITE_UNIT_BYTES).max(1))
    }

    /// Creates a value from a whole number of capacity units.
    pub(crate) fn whole(units: u64) -> CapacityUnits {
        CapacityUnits { halves: units * 2 }
    }

    /// Half the units: an eventually consistent read costs half of a strong one.
    pub(crate) fn halved(self) -> CapacityUnits {
        CapacityUnits {
            halves: self.halves / 2,
        }
    }

    /// The sum of two amounts of capacity units.
    pub(crate) fn plus(self, other: CapacityUnits) -> CapacityUnits {
        CapacityUnits {
            halves: self.halves + other.halves,
        }
    }

    /// This amount in thousandths of a capacity unit.
    pub(crate) fn millis(self) -> u64 {
        self.halves * 500
    }

    fn json(self) -> Value {
        // The cast is exact: the value is far below 2^52.
        #[allow(clippy::cast_precision_loss)]
        let units = self.halves as f64 / 2.0;
        json!(units)
    }
}

/// Whether capacity units are read or write units. Transaction responses report this.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CapacityKind {
    Read,
    Write,
}

/// The capacity that one operation consumed on one table.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ConsumedCapacity {
    pub(crate) table: CapacityUnits,
    pub(crate) local: BTreeMap<String, CapacityUnits>,
    pub(crate) global: BTreeMap<String, CapacityUnits>,
    /// The capacity consumed by a PartiQL batch's refused statements. It counts in the total, but not for the table or any index.
    pub(crate) refused: CapacityUnits,
}

impl ConsumedCapacity {
    /// The consumed capacity of an operation that used these units on the table, and none on its indexes.
    pub(crate) fn of_table(units: CapacityUnits) -> ConsumedCapacity {
        ConsumedCapacity {
            table: units,
            ..ConsumedCapacity::default()
        }
    }

    /// Adds another operation on the same table.
    pub(crate) fn add(&mut self, other: &ConsumedCapacity) {
        self.table = self.table.plus(other.table);
        self.refused = self.refused.plus(other.refused);
        for (sum, part) in [
            (&mut self.local, &other.local),
            (&mut self.global, &other.global),
        ] {
            for (name, units) in part {
                let entry = sum.entry(name.clone()).or_default();
                *entry = entry.plus(*units);
            }
        }
    }

    /// The cost within a transaction: the table's units count twice, those of indexes once. AWS's guide does not say so of
    /// indexes; measured (dynoxide's `tests/transact_index_capacity`, August 2026).
    pub(crate) fn doubled(&self) -> ConsumedCapacity {
        let mut twice = self.clone();
        twice.table = self.table.plus(self.table);
        twice
    }

    /// The total consumed capacity units: those of the table, of its indexes, and of refused statements.
    pub(crate) fn total(&self) -> CapacityUnits {
        self.local
            .values()
            .chain(self.global.values())
            .fold(self.table.plus(self.refused), |sum, units| sum.plus(*units))
    }

    /// Builds the response field `ConsumedCapacity`. Only transactions pass `side`, which adds `ReadCapacityUnits` or
    /// `WriteCapacityUnits`.
    pub(crate) fn json(
        &self,
        table: &str,
        report: CapacityDetailLevel,
        side: Option<CapacityKind>,
    ) -> Option<Value> {
        if report == CapacityDetailLevel::None {
            return None;
        }
        let member = |units: CapacityUnits| {
            let mut out = Map::new();
            if let Some(side) = side {
                let name = match side {
                    CapacityKind::Read => "ReadCapacityUnits",
                    CapacityKind::Write => "WriteCapacityUnits",
                };
                out.insert(name.to_owned(), units.json());
            }
            out.insert(String::from("CapacityUnits"), units.json());
            out
        };
        let mut out = member(self.total());
        out.insert(String::from("TableName"), json!(table));
        if report == CapacityDetailLevel::Indexes {
            out.insert(String::from("Table"), Value::Object(member(self.table)));
            for (name, indexes) in [
                ("LocalSecondaryIndexes", &self.local),
                ("GlobalSecondaryIndexes", &self.global),
            ] {
                if !indexes.is_empty() {
                    let of_each: Map<String, Value> = indexes
                        .iter()
                        .map(|(name, units)| (name.clone(), Value::Object(member(*units))))
                        .collect();
                    out.insert(name.to_owned(), Value::Object(of_each));
                }
            }
        }
        Some(Value::Object(out))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_are_rounded_up_once_per_item() {
        assert_eq!(CapacityUnits::read(0, true), CapacityUnits::whole(1));
        assert_eq!(CapacityUnits::read(4_096, true), CapacityUnits::whole(1));
        assert_eq!(CapacityUnits::read(4_097, true), CapacityUnits::whole(2));
        assert_eq!(CapacityUnits::read(4_097, false), CapacityUnits::whole(1));
        assert_eq!(CapacityUnits::write(1_024), CapacityUnits::whole(1));
        assert_eq!(CapacityUnits::write(1_025), CapacityUnits::whole(2));
    }

    #[test]
    fn indexes_are_listed_when_asked_for() {
        let mut consumed = ConsumedCapacity::of_table(CapacityUnits::write(10));
        consumed
            .global
            .insert(String::from("by-name"), CapacityUnits::whole(2));
        assert_eq!(
            consumed
                .json("t", CapacityDetailLevel::Total, None)
                .unwrap(),
            json!({"TableName": "t", "CapacityUnits": 3.0})
        );
        assert_eq!(
            consumed
                .json("t", CapacityDetailLevel::Indexes, None)
                .unwrap(),
            json!({
                "TableName": "t", "CapacityUnits": 3.0, "Table": {"CapacityUnits": 1.0},
                "GlobalSecondaryIndexes": {"by-name": {"CapacityUnits": 2.0}},
            })
        );
        let twice = consumed.doubled();
        assert_eq!(
            twice
                .json("t", CapacityDetailLevel::Total, Some(CapacityKind::Write))
                .unwrap(),
            json!({"TableName": "t", "CapacityUnits": 4.0, "WriteCapacityUnits": 4.0})
        );
    }
}
