//! The name of a metric.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The resource that metrics describe: a CloudWatch namespace and dimensions. As in CloudWatch, another set of dimensions is
/// another resource.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct MetricSubject {
    /// The CloudWatch namespace, as in `AWS/RDS`.
    pub namespace: String,
    /// The CloudWatch dimensions: values by name.
    pub dimensions: BTreeMap<String, String>,
}

/// A CloudWatch metric: its namespace, dimensions and name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct MetricIdentity {
    /// The namespace and dimensions that the metric belongs to.
    pub of: MetricSubject,
    /// The metric's name, as in `CPUUtilization`.
    pub name: String,
}

impl MetricSubject {
    /// A CloudWatch namespace with no dimensions.
    #[must_use]
    pub fn new(namespace: &str) -> MetricSubject {
        MetricSubject {
            namespace: namespace.to_owned(),
            dimensions: BTreeMap::new(),
        }
    }

    /// A copy of this namespace and its dimensions, with one more dimension.
    #[must_use]
    pub fn with(&self, name: &str, value: &str) -> MetricSubject {
        let mut subject = self.clone();
        subject.dimensions.insert(name.to_owned(), value.to_owned());
        subject
    }

    /// Builds the CloudWatch metric with this name, in this subject's namespace and with its dimensions.
    #[must_use]
    pub fn metric(&self, name: &str) -> MetricIdentity {
        MetricIdentity {
            of: self.clone(),
            name: name.to_owned(),
        }
    }
}
