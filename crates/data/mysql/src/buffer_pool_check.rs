//! Refuses a buffer pool that a host cannot hold. MySQL would set it up for longer than any timeout, and never report an error.

use std::collections::BTreeMap;

use quorate_engines::{EngineError, HostCapacity};

use crate::flavour::Flavour;

const SIZE: &str = "innodb_buffer_pool_size";
/// Pages take memory only once they are used, so large classes run on small hosts. Beyond this, the pages' headers alone fill the host.
const TIMES_MEMORY_MAX: u64 = 32;

pub(crate) fn require_fit(
    flavour: Flavour,
    parameters: &BTreeMap<String, String>,
) -> Result<(), EngineError> {
    if flavour == Flavour::Mariadb {
        return Ok(());
    }
    let host = HostCapacity::read().map_err(EngineError::io("read the host's memory"))?;
    compare(parameters, host.memory_bytes as u64)
}

fn compare(parameters: &BTreeMap<String, String>, memory_bytes: u64) -> Result<(), EngineError> {
    let bytes = parameters.get(SIZE).and_then(|it| it.parse::<u64>().ok());
    if bytes <= Some(memory_bytes.saturating_mul(TIMES_MEMORY_MAX)) {
        return Ok(());
    }
    Err(EngineError::Parameter {
        parameter: SIZE.to_owned(),
        why: format!("the host has only {} MiB of memory", memory_bytes >> 20),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pool_may_exceed_the_memory_but_not_by_any_amount() {
        let pool = |bytes: u64| BTreeMap::from([(SIZE.to_owned(), bytes.to_string())]);
        compare(&BTreeMap::new(), 1 << 30).unwrap();
        compare(&pool(8 << 30), 1 << 30).unwrap();
        compare(&pool(1 << 50), 1 << 30).unwrap_err();
    }
}
