//! Operations and parameters from AWS's models. `cargo xtask models` writes each service's `model.rs` in terms of these macros.

use crate::call_permissions::{AuditCategory, AuditedOperation};

/// The name of one AWS API operation, its request parameters' names, and how it is audited.
#[derive(Debug)]
pub struct OperationMetadata {
    /// The operation's name, as in `CreateKey`.
    pub name: &'static str,
    /// The operation's kind, which decides whether the audit trail records it.
    pub effect: AuditCategory,
    /// The parameters whose values an audit record shows.
    pub audited: &'static [&'static str],
    /// The parameters whose values an audit record omits.
    pub hidden: &'static [&'static str],
}

impl OperationMetadata {
    /// Whether the API operation has a request parameter of this name.
    #[must_use]
    pub fn has(&self, member: &str) -> bool {
        self.audited.contains(&member) || self.hidden.contains(&member)
    }
}

/// The enum of the API operations that one AWS service implements.
pub trait OperationEnum: Copy + Send + Sync + 'static {
    /// Looks up an operation by name. None if it is not offered.
    fn parse(name: &str) -> Option<Self>;

    /// The operation's request parameter names, and its kind for auditing.
    fn signature(self) -> &'static OperationMetadata;

    /// The operation's name in AWS's API.
    fn name(self) -> &'static str {
        self.signature().name
    }

    /// Describes how the operation with this name is audited, whether or not Quorate implements it.
    #[must_use]
    fn audited(name: &str) -> AuditedOperation {
        match Self::parse(name).map(Self::signature) {
            Some(&OperationMetadata {
                name,
                effect,
                audited,
                ..
            }) => AuditedOperation {
                name: name.into(),
                effect,
                audited,
            },
            None => AuditedOperation::foreign(name),
        }
    }
}

/// Defines the enum `Op`. Each row has an operation's audit kind, the parameters whose values its audit record shows, and those
/// that it omits.
#[macro_export]
macro_rules! operations {
    ($($name:ident: $effect:ident [$($audited:ident)*] [$($hidden:ident)*];)*) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Op { $($name,)* }

        impl $crate::model::OperationEnum for Op {
            fn parse(name: &str) -> Option<Op> {
                match name {
                    $(stringify!($name) => Some(Op::$name),)*
                    _ => None,
                }
            }

            fn signature(self) -> &'static $crate::model::OperationMetadata {
                match self {
                    $(Op::$name => &$crate::model::OperationMetadata {
                        name: stringify!($name),
                        effect: $crate::call_permissions::AuditCategory::$effect,
                        audited: &[$(stringify!($audited)),*],
                        hidden: &[$(stringify!($hidden)),*],
                    },)*
                }
            }
        }
    };
}

/// Defines the module `member`, with a constant for each request parameter's name. Code that misspells one does not compile.
#[macro_export]
macro_rules! member_names {
    ($($name:ident)*) => {
        #[allow(dead_code, non_upper_case_globals, reason = "these are all of AWS's names")]
        pub(crate) mod member {
            $(pub(crate) const $name: &str = stringify!($name);)*
        }
    };
}

/// Implements request parsing for a service's struct `Input`. The struct is defined outside the macro, so that the compiler warns
/// of unread fields.
#[macro_export]
macro_rules! input {
    ($($field:ident = $name:literal;)* $(!$refused:literal: $remedy:literal;)*) => {
        impl $crate::framework::Input for Input {
            const REFUSED: &'static [(&'static str, &'static str)] = &[$(($refused, $remedy)),*];

            fn take(given: &mut $crate::framework::UnparsedJsonParameters) -> Result<Input, $crate::framework::ApiHandlerError> {
                Ok(Input { $($field: given.take($name)?,)* })
            }
        }
    };
}
