//! A drill's test writes (its ledger) as keys on one node of Memcached, by its text protocol.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use quorate_oracle::WriteId;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::region::BoxedFuture;
use crate::workload::{ReadSession, ReadableLedger, TestWriteStore, WriteResult, WriteSession};

const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// The store of one drill execution's test writes, as keys on one Memcached node.
#[derive(Debug, Clone)]
pub struct MemcachedLedger {
    node: SocketAddr,
    run: u32,
    /// The ids of all attempted writes. Memcached cannot list its keys, so each is read back individually.
    attempted: Arc<Mutex<Vec<WriteId>>>,
}

impl MemcachedLedger {
    /// Creates a store for a drill's test writes on a Memcached node. `run` identifies this execution of the drill, and must be new
    /// on that node.
    #[must_use]
    pub fn new(node: SocketAddr, run: u32) -> MemcachedLedger {
        MemcachedLedger {
            node,
            run,
            attempted: Arc::default(),
        }
    }

    async fn open(&self) -> anyhow::Result<MemcachedSession> {
        let stream = timeout(ANSWER_TIMEOUT, TcpStream::connect(self.node)).await;
        let stream = stream.context("no connection in time")??;
        stream.set_nodelay(true)?;
        Ok(MemcachedSession {
            stream: BufReader::new(stream),
            ledger: self.clone(),
        })
    }

    fn attempted(&self) -> std::sync::MutexGuard<'_, Vec<WriteId>> {
        self.attempted.lock().expect("no holder of the lock panics")
    }
}

impl TestWriteStore for MemcachedLedger {
    fn connect(&self) -> BoxedFuture<'_, anyhow::Result<Box<dyn WriteSession>>> {
        Box::pin(async move { Ok(Box::new(self.open().await?) as Box<dyn WriteSession>) })
    }

    fn read_back(&self) -> BoxedFuture<'_, anyhow::Result<Vec<WriteId>>> {
        Box::pin(async move {
            let mut session = self.open().await?;
            let mut rows = Vec::new();
            let attempted = self.attempted().clone();
            for id in attempted {
                if session.has(id).await? {
                    rows.push(id);
                }
            }
            Ok(rows)
        })
    }
}

impl ReadableLedger for MemcachedLedger {
    fn reader(&self) -> BoxedFuture<'_, anyhow::Result<Box<dyn ReadSession>>> {
        Box::pin(async move { Ok(Box::new(self.open().await?) as Box<dyn ReadSession>) })
    }
}

struct MemcachedSession {
    stream: BufReader<TcpStream>,
    ledger: MemcachedLedger,
}

impl MemcachedSession {
    async fn send(&mut self, command: String) -> anyhow::Result<String> {
        self.stream.write_all(command.as_bytes()).await?;
        self.line().await
    }

    async fn line(&mut self) -> anyhow::Result<String> {
        let mut line = String::new();
        let read = timeout(ANSWER_TIMEOUT, self.stream.read_line(&mut line)).await;
        ensure!(read.context("no answer in time")?? > 0, "the node hung up");
        Ok(line.trim_end().to_owned())
    }

    async fn set(&mut self, id: WriteId) -> anyhow::Result<()> {
        self.ledger.attempted().push(id);
        let run = self.ledger.run;
        let answer = self.send(format!("set {run}:{id} 0 0 1\r\n1\r\n")).await?;
        ensure!(answer == "STORED", "the node answered {answer}");
        Ok(())
    }
}

impl WriteSession for MemcachedSession {
    fn write(&mut self, id: WriteId) -> BoxedFuture<'_, WriteResult> {
        Box::pin(async move { WriteResult::of_one_step(self.set(id).await) })
    }
}

impl ReadSession for MemcachedSession {
    fn has(&mut self, id: WriteId) -> BoxedFuture<'_, anyhow::Result<bool>> {
        Box::pin(async move {
            let run = self.ledger.run;
            match self.send(format!("get {run}:{id}\r\n")).await? {
                end if end == "END" => Ok(false),
                value if value.starts_with("VALUE ") => {
                    let rest = [self.line().await?, self.line().await?];
                    ensure!(rest == ["1", "END"], "the node answered {rest:?}");
                    Ok(true)
                }
                other => bail!("the node answered {other}"),
            }
        })
    }
}
