//! A partition's specification: its table, its range of the hash space, its keys and its indexes.

use quorate_dynamo_lang::key_codec::hash_position;
use quorate_dynamo_lang::{
    ITEM_BYTES_MAX, Item, KeySchema, ScalarType, ValidationError, item_bytes,
};
use serde::{Deserialize, Serialize};

/// Names a partition on every node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct PartitionId(pub u64);

/// The id under which a node's store keeps the rows of one table or GSI. It is never reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct StoredTableId(pub u64);

/// Names a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TxnId(pub u128);

/// Identifies a base table partition as the sender of GSI updates. Each split of the partition increments the generation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct GsiSenderId {
    /// The base table partition that sends the GSI updates.
    pub partition: PartitionId,
    /// The number of splits that the partition and its ancestors have undergone.
    pub generation: u32,
}

/// A range of hash positions, both ends included.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct HashRange {
    /// The lowest position.
    pub first: u64,
    /// The highest position.
    pub last: u64,
}

impl HashRange {
    /// The whole hash space.
    pub const ALL: HashRange = HashRange {
        first: 0,
        last: u64::MAX,
    };

    /// Whether the position is in the range.
    #[must_use]
    pub fn contains(&self, position: u64) -> bool {
        self.first <= position && position <= self.last
    }

    /// Whether the two hash ranges overlap.
    #[must_use]
    pub fn overlaps(&self, other: &HashRange) -> bool {
        self.first <= other.last && other.first <= self.last
    }
}

/// Which attributes an index holds besides the keys.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum IndexProjection {
    /// Only the keys.
    KeysOnly,
    /// The keys and the listed attributes.
    Include(Vec<String>),
    /// All attributes of the item.
    All,
}

/// An index with the table's hash key and another range key, kept with the items.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LocalIndex {
    /// The LSI's name.
    pub name: String,
    /// The LSI's number within its table; never reused.
    pub id: u16,
    /// The name and type of the LSI's sort key.
    pub range: (String, ScalarType),
    /// The projected attributes.
    pub projection: IndexProjection,
}

/// A GSI, with its own keys and partitions. A base partition only sends it changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GlobalIndex {
    /// The GSI's name.
    pub name: String,
    /// The GSI's number within its table; never reused.
    pub id: u16,
    /// The GSI's key schema.
    pub schema: KeySchema,
    /// The item attributes that the GSI's rows hold.
    pub projection: IndexProjection,
}

/// Whether a partition belongs to a table or to a GSI.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PartitionOwnerKind {
    /// A table's items.
    Base,
    /// The partition holds the rows of a GSI.
    IndexOf {
        /// The base table's key schema. Each GSI row's storage key ends with the item's primary key.
        base: KeySchema,
    },
}

/// A partition's table, hash range, key schema and indexes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionSpec {
    /// The table or GSI that owns the rows.
    pub table: StoredTableId,
    /// The partition's range of the hash space.
    pub range: HashRange,
    /// The keys of the table, or of the index.
    pub schema: KeySchema,
    /// Local secondary indexes.
    pub local_indexes: Vec<LocalIndex>,
    /// The GSIs to which this partition sends updates.
    pub global_indexes: Vec<GlobalIndex>,
    /// The TTL attribute, whose value is in seconds since 1970.
    pub ttl_attribute: Option<String>,
    /// Whether the partition holds a table's items or a GSI's rows.
    pub kind: PartitionOwnerKind,
}

/// A row's key within a table: the hash position, then the key's order-preserving bytes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct HashedItemKey(pub(crate) Vec<u8>);

impl HashedItemKey {
    /// The key's position in the hash space.
    #[must_use]
    pub fn position(&self) -> u64 {
        position_of(&self.0).unwrap_or(0)
    }

    /// The bytes, for hashing and comparing.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

/// The hash position that a row's key starts with.
pub(crate) fn position_of(key: &[u8]) -> Option<u64> {
    key.first_chunk().map(|first| u64::from_be_bytes(*first))
}

impl PartitionSpec {
    /// Returns the storage key of an item's row in this partition. None if a key attribute is absent or has the wrong type.
    #[must_use]
    pub fn item_key(&self, item: &Item) -> Option<HashedItemKey> {
        let base = match &self.kind {
            PartitionOwnerKind::Base => None,
            PartitionOwnerKind::IndexOf { base } => Some(base),
        };
        row_key(&self.schema, base, item)
    }

    /// Checks a whole item as a put does.
    ///
    /// # Errors
    /// When it is too large, or does not fit the keys of the table or of an index.
    pub fn check_put(&self, item: &Item) -> Result<(), ValidationError> {
        self.schema.check_item(item)?;
        self.check_item(item, item_bytes(item), false)
    }

    /// Validates an item's size, and its values for the key attributes of the table's indexes.
    pub(crate) fn check_item(
        &self,
        item: &Item,
        bytes: usize,
        is_update: bool,
    ) -> Result<(), ValidationError> {
        for index in &self.local_indexes {
            if item.contains_key(&index.range.0) {
                let schema = KeySchema {
                    hash: Vec::new(),
                    range: vec![index.range.clone()],
                };
                schema.check_indexed(&index.name, item)?;
            }
        }
        for index in &self.global_indexes {
            index.schema.check_indexed(&index.name, item)?;
        }
        if bytes > ITEM_BYTES_MAX {
            return Err(ValidationError::new(if is_update {
                "Item size to update has exceeded the maximum allowed size"
            } else {
                "Item size has exceeded the maximum allowed size"
            }));
        }
        Ok(())
    }

    /// The distinct attributes of a row's key: those of the schema, then for a GSI those of the base table.
    pub(crate) fn key_attributes(&self) -> Vec<&str> {
        let mut names: Vec<&str> = self.schema.attributes().map(|(name, _)| name).collect();
        if let PartitionOwnerKind::IndexOf { base } = &self.kind {
            for (name, _) in base.attributes() {
                if !names.contains(&name) {
                    names.push(name);
                }
            }
        }
        names
    }

    pub(crate) fn local_index(&self, id: u16) -> Option<&LocalIndex> {
        self.local_indexes.iter().find(|index| index.id == id)
    }

    pub(crate) fn global_index(&self, id: u16) -> Option<&GlobalIndex> {
        self.global_indexes.iter().find(|index| index.id == id)
    }
}

/// A row's storage key: `[position][hash][range]`, followed in an index by the base table's `[hash][range]`.
pub(crate) fn row_key(
    schema: &KeySchema,
    base: Option<&KeySchema>,
    item: &Item,
) -> Option<HashedItemKey> {
    let key = schema.encode(item)?;
    let mut bytes = Vec::with_capacity(8 + key.hash.len() + key.range.len() + 32);
    bytes.extend_from_slice(&hash_position(&key.hash).to_be_bytes());
    bytes.extend_from_slice(&key.hash);
    bytes.extend_from_slice(&key.range);
    if let Some(base) = base {
        let key = base.encode(item)?;
        bytes.extend_from_slice(&key.hash);
        bytes.extend_from_slice(&key.range);
    }
    Some(HashedItemKey(bytes))
}
