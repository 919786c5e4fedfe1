//! Prepared statements. A client has them by its own names; servers have them by a digest, so that clients share them.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use ring::digest;

use super::effects::Effects;
use super::settings::{APPLICATION_NAME, Settings};
use crate::failure::{Failure, Result};
use crate::fields::Fields;

const CLIENT_BYTES_MAX: usize = 64 << 20;
const OVERHEAD_BYTES: usize = 256;

pub(super) type Digest = [u8; 32];

/// The next process-wide sequence number, which orders all Parse messages.
pub(super) fn next_serial() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

pub(super) struct Statement {
    /// The digest under which servers know the prepared statement; none for the unnamed statement.
    pub(super) digest: Option<Digest>,
    /// The prepared statement's SQL and parameter types, encoded as in PostgreSQL's `Parse` message.
    pub(super) definition: Vec<u8>,
    pub(super) effects: Effects,
    /// The session settings that the digest covers.
    pub(super) settings: Arc<Settings>,
    /// The sequence number of the client's Parse. An older copy on a server is not reused: the client may have prepared it again
    /// after a schema change.
    pub(super) serial: u64,
}

impl Statement {
    pub(super) fn new(
        name: &[u8],
        definition: &[u8],
        settings: &Arc<Settings>,
    ) -> Result<Statement> {
        let digest = (!name.is_empty()).then(|| {
            let mut context = digest::Context::new(&digest::SHA256);
            context.update(definition);
            // Include the settings in the digest: the search path and the time zone change the meaning of names and literals.
            for (name, value) in settings
                .iter()
                .filter(|(name, _)| *name != APPLICATION_NAME)
            {
                context.update(format!("\0{name}\0{value}").as_bytes());
            }
            let mut digest = Digest::default();
            hex::encode_to_slice(&context.finish().as_ref()[..16], &mut digest)
                .expect("16 bytes are 32 digits");
            digest
        });
        Ok(Statement {
            digest,
            definition: definition.to_vec(),
            effects: Effects::of(Fields(definition).string()?),
            settings: settings.clone(),
            serial: next_serial(),
        })
    }

    pub(super) fn server_name(&self) -> &[u8] {
        self.digest.as_ref().map_or(&[], |digest| digest)
    }

    fn cost(&self, name: &[u8]) -> usize {
        if name.is_empty() {
            0
        } else {
            name.len() + self.definition.len() + OVERHEAD_BYTES
        }
    }
}

/// One client's prepared statements.
#[derive(Default)]
pub(super) struct Statements {
    by_name: HashMap<Vec<u8>, Arc<Statement>>,
    bytes: usize,
}

impl Statements {
    pub(super) fn get(&self, name: &[u8]) -> Option<Arc<Statement>> {
        self.by_name.get(name).cloned()
    }

    pub(super) fn insert(&mut self, name: &[u8], statement: Arc<Statement>) -> Result<()> {
        self.bytes += statement.cost(name);
        self.bytes -= self
            .by_name
            .insert(name.to_vec(), statement)
            .map_or(0, |old| old.cost(name));
        if self.bytes > CLIENT_BYTES_MAX {
            return Err(Failure::Unsupported(
                "more than 64 MiB of prepared statements in one session",
            ));
        }
        Ok(())
    }

    pub(super) fn remove(&mut self, name: &[u8]) -> Option<Arc<Statement>> {
        let removed = self.by_name.remove(name)?;
        self.bytes -= removed.cost(name);
        Some(removed)
    }

    /// Removes the named statements that were prepared before this Parse sequence number.
    pub(super) fn remove_before(&mut self, serial: u64) {
        self.by_name
            .retain(|name, statement| name.is_empty() || statement.serial > serial);
        self.bytes = self
            .by_name
            .iter()
            .map(|(name, statement)| statement.cost(name))
            .sum();
    }
}
