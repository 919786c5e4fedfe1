//! The path of a value in a DynamoDB request, as AWS's error messages write it: `keySchema.1.member.attributeName`.

use std::fmt;

/// The path of a value in a request. It lives on the stack, and costs nothing until it is formatted.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ParameterPath<'a> {
    parent: Option<&'a ParameterPath<'a>>,
    step: ParameterPathSegment<'a>,
}

#[derive(Debug, Clone, Copy)]
enum ParameterPathSegment<'a> {
    Member(&'a str),
    Element(usize),
    Entry(&'a str),
}

impl<'a> ParameterPath<'a> {
    /// A top-level request parameter, by AWS's name for it.
    pub(crate) const fn of(name: &'a str) -> ParameterPath<'a> {
        ParameterPath {
            parent: None,
            step: ParameterPathSegment::Member(name),
        }
    }

    /// The name of a top-level request parameter, as AWS's model spells it.
    pub(super) const fn top_name(&self) -> Option<&'a str> {
        match (self.parent, self.step) {
            (None, ParameterPathSegment::Member(name)) => Some(name),
            _ => None,
        }
    }

    /// The full path, with names as AWS's model spells them.
    pub(super) fn as_modelled(&self) -> String {
        let parent = self.parent.map(|parent| parent.as_modelled() + ".");
        let step = match self.step {
            ParameterPathSegment::Member(name) => name.to_owned(),
            ParameterPathSegment::Element(index) => format!("{}.member", index + 1),
            ParameterPathSegment::Entry(key) => format!("{key}.member"),
        };
        parent.unwrap_or_default() + &step
    }

    /// A field of the structure at this path.
    pub(crate) const fn member(&'a self, name: &'a str) -> ParameterPath<'a> {
        ParameterPath {
            parent: Some(self),
            step: ParameterPathSegment::Member(name),
        }
    }

    /// The path of an element of the list at this path; the first index is 0.
    pub(crate) const fn element(&'a self, index: usize) -> ParameterPath<'a> {
        ParameterPath {
            parent: Some(self),
            step: ParameterPathSegment::Element(index),
        }
    }

    /// The path of the value under this key, in the map at this path.
    pub(crate) const fn entry(&'a self, key: &'a str) -> ParameterPath<'a> {
        ParameterPath {
            parent: Some(self),
            step: ParameterPathSegment::Entry(key),
        }
    }
}

impl fmt::Display for ParameterPath<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(parent) = self.parent {
            write!(f, "{parent}.")?;
        }
        match self.step {
            ParameterPathSegment::Member(name) => {
                let mut letters = name.chars();
                if let Some(first) = letters.next() {
                    write!(f, "{}{}", first.to_ascii_lowercase(), letters.as_str())?;
                }
                Ok(())
            }
            ParameterPathSegment::Element(index) => write!(f, "{}.member", index + 1),
            ParameterPathSegment::Entry(key) => write!(f, "{key}.member"),
        }
    }
}
