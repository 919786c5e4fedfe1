//! Background load on the machine while a region runs: drills in other regions, busy threads, and writes of many small files.

use std::io::Write;
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;

use rand::Rng;
use tokio::process::Command;
use tokio::task::JoinSet;

/// A file size typical of a compiler's output.
const FILE_BYTES: usize = 64 << 10;
/// Maximum files that the background disk load keeps at a time.
const FILES: usize = 500;

/// Background load on the machine, which runs until this is dropped.
pub struct BackgroundMachineLoad {
    over: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
    /// The background drills. Dropping them kills their processes.
    _drills: JoinSet<()>,
    folder: PathBuf,
}

impl BackgroundMachineLoad {
    /// Starts the background load: drills in this many temporary regions, a busy thread for each CPU, and a thread that writes
    /// files.
    pub fn start(regions: u32) -> anyhow::Result<BackgroundMachineLoad> {
        let over = Arc::new(AtomicBool::new(false));
        let mut drills = JoinSet::new();
        for number in 0..regions {
            let kind = if number % 3 == 2 {
                "dynamodb"
            } else {
                "multi-az"
            };
            drills.spawn(drill_on(kind));
        }
        let folder = std::env::temp_dir().join(format!("quorate-noise-{}", std::process::id()));
        std::fs::create_dir_all(&folder)?;
        let processors = std::thread::available_parallelism()?.get();
        let mut threads: Vec<JoinHandle<()>> = (0..processors)
            .map(|_| {
                let over = over.clone();
                std::thread::spawn(move || {
                    while !over.load(Ordering::Relaxed) {
                        std::hint::spin_loop();
                    }
                })
            })
            .collect();
        let files = folder.clone();
        let ends = over.clone();
        threads.push(std::thread::spawn(move || {
            if let Err(error) = write_files(&files, &ends) {
                tracing::warn!(%error, "the noise goes on without files");
            }
        }));
        Ok(BackgroundMachineLoad {
            over,
            threads,
            _drills: drills,
            folder,
        })
    }
}

impl Drop for BackgroundMachineLoad {
    fn drop(&mut self) {
        self.over.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            if thread.join().is_err() {
                tracing::warn!("a thread of the noise panicked");
            }
        }
        if let Err(error) = std::fs::remove_dir_all(&self.folder) {
            tracing::warn!(%error, folder = %self.folder.display(), "the noise's files stay");
        }
    }
}

async fn drill_on(kind: &'static str) {
    loop {
        let ended = Command::new("/proc/self/exe")
            .args(["drill", kind, "--own", "--json"])
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .kill_on_drop(true)
            .status()
            .await;
        match ended {
            Ok(status) if status.success() => {}
            Ok(status) => tracing::warn!(%status, kind, "a drill beside this one"),
            Err(error) => return tracing::warn!(%error, kind, "no drill beside this one"),
        }
    }
}

fn write_files(folder: &std::path::Path, over: &AtomicBool) -> std::io::Result<()> {
    let mut bytes = vec![0; FILE_BYTES];
    rand::rng().fill_bytes(&mut bytes);
    for number in (0..FILES).cycle() {
        if over.load(Ordering::Relaxed) {
            break;
        }
        let mut file = std::fs::File::create(folder.join(number.to_string()))?;
        file.write_all(&bytes)?;
        if number % 50 == 0 {
            file.sync_all()?;
        }
    }
    Ok(())
}
