//! Experiment templates: their record, and what makes one valid.

mod check;
mod record;

pub(crate) use record::{Action, Plan, Selection, Target, Template};
