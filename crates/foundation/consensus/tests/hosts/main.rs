//! Groups on real hosts. One program, because each would compile all of Raft's generic code again.

// Tests may unwrap: a panic fails the test.
#![allow(clippy::unwrap_used)]

mod groups;
mod replicas;
mod seeded_groups;
mod test_cluster;
