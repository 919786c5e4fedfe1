//! ElastiCache's API actions that create, describe, copy and delete snapshots.

mod lifecycle;
mod xml;

pub(crate) use lifecycle::{
    begin_copy, begin_deletion, copy, create, delete, describe, find, find_available, intent,
};
pub(crate) use xml::{source_word, status_word};
