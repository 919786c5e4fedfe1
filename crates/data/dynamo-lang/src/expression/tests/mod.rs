//! Tests of expression evaluation, and of AWS's error messages.

mod condition_eval;
mod condition_messages;
mod key_condition;
mod model;
mod nesting;
mod placeholders;
mod projection;
mod update_eval;
mod update_messages;
pub(crate) mod value_builders;

use super::*;
use crate::{AttributeValue, Item, Number};
use std::collections::BTreeMap;
use value_builders::*;
