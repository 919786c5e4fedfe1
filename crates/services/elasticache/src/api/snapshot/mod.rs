//! ElastiCache's API actions that create, describe, copy and delete snapshots.

mod lifecycle;
mod shape;

pub(crate) use lifecycle::{
    begin_copy, begin_deletion, copy, create, delete, describe, find, find_available, intent,
};
pub(crate) use shape::{source_word, status_word};
