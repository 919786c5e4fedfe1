//! Checks linearizability for each key: some total order of its operations must respect real time and explain every response.
//!
//! The search is Wing and Gong's ("Testing and Verifying Concurrent Objects", 1993) with Lowe's memoization, for each key by
//! itself. Each value is written at most once, which simplifies unknown outcomes. An unanswered write took effect before the first
//! response that shows its value. If none shows it, the write can be ignored: only another write can have followed it.

use std::collections::{BTreeMap, HashMap, HashSet};

use serde::{Deserialize, Serialize};

/// Maximum steps of the linearizability search for one key. A linearizable history takes about one step per operation.
const STEPS_MAX: usize = 20_000_000;

/// A client's requested operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RegisterRequest {
    /// Writes this value to the key, unconditionally.
    Put(u64),
    /// Writes the value only if the key currently has the value `expected`; none means that the key is absent.
    CompareAndSet {
        /// The value that the key must have.
        expected: Option<u64>,
        /// The value that the compare-and-set writes if the comparison succeeds.
        value: u64,
    },
    /// Read the value.
    Read,
}

impl RegisterRequest {
    fn written(self) -> Option<u64> {
        match self {
            RegisterRequest::Put(value) | RegisterRequest::CompareAndSet { value, .. } => {
                Some(value)
            }
            RegisterRequest::Read => None,
        }
    }
}

/// The response that the client got.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RegisterResponse {
    /// The write succeeded.
    Done,
    /// The current value: the answer to a read, or to a compare-and-set that was refused because of it.
    Found(Option<u64>),
    /// The operation definitely had no effect.
    Failed,
    /// The outcome is unknown: the operation may have taken effect, or may still do so at any later time.
    Unknown,
}

/// One client operation on one key, with its times on one monotonic clock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegisterOperation {
    /// The key that the operation reads or writes.
    pub key: String,
    /// The client that issued the operation.
    pub client: u32,
    /// When the operation began, in microseconds since the workload began.
    pub start_us: u64,
    /// When the operation's response arrived.
    pub end_us: u64,
    /// The requested operation.
    pub action: RegisterRequest,
    /// The response that the client got to the operation.
    pub answer: RegisterResponse,
}

/// The result of the linearizability check.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinearizabilityVerdict {
    /// The number of operations that were checked.
    pub operations: u64,
    /// For each key that is not linearizable, the operation at which the search got stuck.
    pub violations: Vec<RegisterOperation>,
    /// Keys whose linearizability is undecided: the search hit its limit, or two operations wrote the same value.
    pub undecided: Vec<String>,
}

impl LinearizabilityVerdict {
    /// Whether every key was proven linearizable. An undecided key counts as a failure.
    #[must_use]
    pub fn is_kept(&self) -> bool {
        self.violations.is_empty() && self.undecided.is_empty()
    }
}

/// Searches for a linearization of each key's operations. Every key starts absent. Eventually consistent reads must not be
/// included.
#[must_use]
pub fn check_linearizability(history: &[RegisterOperation]) -> LinearizabilityVerdict {
    let mut keys: BTreeMap<&str, Vec<&RegisterOperation>> = BTreeMap::new();
    for operation in history {
        keys.entry(&operation.key).or_default().push(operation);
    }
    let mut verdict = LinearizabilityVerdict::default();
    for (key, operations) in keys {
        let Some(steps) = steps(&operations) else {
            verdict.undecided.push(key.to_owned());
            continue;
        };
        verdict.operations += steps.len() as u64;
        match LinearizationSearch::new(&steps).run() {
            LinearizationOutcome::Order => {}
            LinearizationOutcome::None(at) => {
                verdict.violations.push(operations[steps[at].from].clone())
            }
            LinearizationOutcome::GivenUp => verdict.undecided.push(key.to_owned()),
        }
    }
    verdict
}

/// An operation's effect on the register.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RegisterEffect {
    Write(u64),
    Swap(Option<u64>, u64),
    Saw(Option<u64>),
}

/// An operation that must be placed in the linearization.
#[derive(Debug, Clone, Copy)]
struct OperationToLinearize {
    start_us: u64,
    end_us: u64,
    effect: RegisterEffect,
    /// The operation's index in its key's history.
    from: usize,
}

/// The operations to linearize, sorted by start time. None if a value is written twice.
fn steps(operations: &[&RegisterOperation]) -> Option<Vec<OperationToLinearize>> {
    let mut written = HashSet::new();
    let mut seen: HashMap<u64, u64> = HashMap::new();
    for operation in operations {
        if let Some(value) = operation.action.written()
            && !written.insert(value)
        {
            return None;
        }
        if let Some(value) = observed(operation) {
            note(&mut seen, value, operation.end_us);
        }
    }
    infer_from_unanswered(operations, &mut seen);
    let mut steps: Vec<OperationToLinearize> = operations
        .iter()
        .enumerate()
        .filter_map(|(from, operation)| step(operation, from, &seen))
        .collect();
    steps.sort_by_key(|step| (step.start_us, step.end_us));
    Some(steps)
}

/// Records that a value was observed at this time. True if that is its earliest observation.
fn note(seen: &mut HashMap<u64, u64>, value: u64, at_us: u64) -> bool {
    let first = seen.entry(value).or_insert(u64::MAX);
    let earlier = at_us < *first;
    *first = at_us.min(*first);
    earlier
}

/// Infers further observations: if an unanswered compare-and-set's value was seen, then its expected value existed too.
fn infer_from_unanswered(operations: &[&RegisterOperation], seen: &mut HashMap<u64, u64>) {
    let mut changed = true;
    while changed {
        changed = false;
        for operation in operations {
            let RegisterRequest::CompareAndSet { expected, value } = operation.action else {
                continue;
            };
            if operation.answer == RegisterResponse::Unknown
                && let (Some(expected), Some(at_us)) = (expected, seen.get(&value).copied())
            {
                changed |= note(seen, expected, at_us);
            }
        }
    }
}

/// The value that an operation's response proves the key to have had.
fn observed(operation: &RegisterOperation) -> Option<u64> {
    match (operation.action, operation.answer) {
        (_, RegisterResponse::Found(found)) => found,
        (RegisterRequest::CompareAndSet { expected, .. }, RegisterResponse::Done) => expected,
        _ => None,
    }
}

fn step(
    operation: &RegisterOperation,
    from: usize,
    seen: &HashMap<u64, u64>,
) -> Option<OperationToLinearize> {
    let effect = match (operation.action, operation.answer) {
        (_, RegisterResponse::Failed)
        | (RegisterRequest::Read, RegisterResponse::Unknown | RegisterResponse::Done) => {
            return None;
        }
        (_, RegisterResponse::Found(found)) => RegisterEffect::Saw(found),
        (RegisterRequest::Put(value), _) => RegisterEffect::Write(value),
        (RegisterRequest::CompareAndSet { expected, value }, _) => {
            RegisterEffect::Swap(expected, value)
        }
    };
    let end_us = match operation.answer {
        RegisterResponse::Unknown => operation
            .action
            .written()
            .and_then(|v| seen.get(&v).copied())?,
        _ => operation.end_us,
    };
    Some(OperationToLinearize {
        start_us: operation.start_us,
        // Never end an operation before it starts. If its value was read before the write began, the linearizability search then
        // finds no order.
        end_us: end_us.max(operation.start_us),
        effect,
        from,
    })
}

fn apply(effect: RegisterEffect, state: Option<u64>) -> Option<Option<u64>> {
    match effect {
        RegisterEffect::Write(value) => Some(Some(value)),
        RegisterEffect::Swap(expected, value) => (state == expected).then_some(Some(value)),
        RegisterEffect::Saw(found) => (state == found).then_some(state),
    }
}

enum LinearizationOutcome {
    Order,
    /// No linearization exists. Holds the earliest operation that the longest partial order leaves out.
    None(usize),
    GivenUp,
}

/// A backtracking search for a linearization of one key's operations.
struct LinearizationSearch<'a> {
    steps: &'a [OperationToLinearize],
    taken: Vec<bool>,
    order: Vec<(usize, Option<u64>)>,
    state: Option<u64>,
    /// The index of the first operation that is not yet linearized.
    low: usize,
    /// A hash of the set of operations linearized so far.
    sum: u128,
    tried: HashSet<(u128, Option<u64>)>,
}

impl LinearizationSearch<'_> {
    fn new(steps: &[OperationToLinearize]) -> LinearizationSearch<'_> {
        LinearizationSearch {
            steps,
            taken: vec![false; steps.len()],
            order: Vec::with_capacity(steps.len()),
            state: None,
            low: 0,
            sum: 0,
            tried: HashSet::new(),
        }
    }

    fn run(mut self) -> LinearizationOutcome {
        let mut from = 0;
        let mut longest = 0;
        let mut stuck = 0;
        for _ in 0..STEPS_MAX {
            if self.order.len() == self.steps.len() {
                return LinearizationOutcome::Order;
            }
            if let Some(next) = self.candidate(from) {
                from = if self.take(next) { 0 } else { next + 1 };
                continue;
            }
            if self.order.len() >= longest {
                (longest, stuck) = (self.order.len(), self.low);
            }
            match self.order.pop() {
                Some((at, before)) => from = self.untake(at, before),
                None => return LinearizationOutcome::None(stuck),
            }
        }
        LinearizationOutcome::GivenUp
    }

    /// The next operation from index `from` that can be linearized: no pending one ended before it began, and the register's
    /// state allows it.
    fn candidate(&self, from: usize) -> Option<usize> {
        let mut first_end = u64::MAX;
        for at in self.low..self.steps.len() {
            let step = &self.steps[at];
            if step.start_us > first_end {
                return None;
            }
            if self.taken[at] {
                continue;
            }
            if at >= from && apply(step.effect, self.state).is_some() {
                return Some(at);
            }
            first_end = first_end.min(step.end_us);
        }
        None
    }

    /// Linearizes one operation. False if it does not apply, or if the resulting set of operations and state was already
    /// explored.
    fn take(&mut self, at: usize) -> bool {
        let Some(after) = apply(self.steps[at].effect, self.state) else {
            return false;
        };
        let sum = self.sum ^ number_of(at);
        if !self.tried.insert((sum, after)) {
            return false;
        }
        self.order.push((at, self.state));
        (self.sum, self.state) = (sum, after);
        self.taken[at] = true;
        while self.taken.get(self.low) == Some(&true) {
            self.low += 1;
        }
        true
    }

    fn untake(&mut self, at: usize, before: Option<u64>) -> usize {
        self.taken[at] = false;
        self.state = before;
        self.sum ^= number_of(at);
        self.low = self.low.min(at);
        at + 1
    }
}

/// A pseudo-random number for an operation. A set of operations is hashed by the XOR of these numbers.
fn number_of(at: usize) -> u128 {
    let half = |seed: u64| {
        // SplitMix64 (Steele, Lea and Flood, 2014).
        let mut z = (at as u64).wrapping_mul(0x9E37_79B9_7F4A_7C15) ^ seed;
        z = (z ^ (z >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        z ^ (z >> 31)
    };
    u128::from(half(0x1234_5678_9ABC_DEF1)) << 64 | u128::from(half(0xFEDC_BA98_7654_3210))
}

#[cfg(test)]
mod tests;
