//! Experiment templates: their record, and what makes one valid.

mod record;
mod validation;

pub(crate) use record::{
    ExperimentDefinition, ExperimentTemplate, SelectionMode, TemplateAction, TemplateTarget,
};
