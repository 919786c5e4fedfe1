//! Experiment templates: their record, and what makes one valid.

mod check;
mod record;

pub(crate) use record::{
    ExperimentDefinition, ExperimentTemplate, SelectionMode, TemplateAction, TemplateTarget,
};
