//! The name of a metric.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The thing that is measured. As in CloudWatch, another set of dimensions is another subject.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Subject {
    /// As in `AWS/RDS`.
    pub namespace: String,
    /// Values by name.
    pub dimensions: BTreeMap<String, String>,
}

/// One metric of a subject.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Metric {
    /// The namespace and dimensions that the metric belongs to.
    pub of: Subject,
    /// As in `CPUUtilization`.
    pub name: String,
}

impl Subject {
    /// A subject without dimensions.
    #[must_use]
    pub fn new(namespace: &str) -> Subject {
        Subject {
            namespace: namespace.to_owned(),
            dimensions: BTreeMap::new(),
        }
    }

    /// The subject with one more dimension.
    #[must_use]
    pub fn with(&self, name: &str, value: &str) -> Subject {
        let mut subject = self.clone();
        subject.dimensions.insert(name.to_owned(), value.to_owned());
        subject
    }

    /// Its metric of this name.
    #[must_use]
    pub fn metric(&self, name: &str) -> Metric {
        Metric {
            of: self.clone(),
            name: name.to_owned(),
        }
    }
}
