//! A future behind a pointer.

use std::pin::Pin;

/// A future that a trait object can return.
///
/// The long-running functions of optimised crates return one too. The body of an `async fn` is compiled in the crate that
/// polls it, at that crate's level of optimisation. A boxed future is compiled in the crate that makes it.
pub type BoxedFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;
