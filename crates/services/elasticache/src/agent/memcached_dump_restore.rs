//! The agent's own requests to the Memcached of a serverless cache: its memory limit, and its items as a file.
//!
//! The file is `HEADER`, then one quiet `ms` command for each item, with its flags and its TTL deadline. The archive keeps the
//! file's checksum. Source of the commands: Memcached's `doc/protocol.txt`.

use std::io;
use std::path::Path;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_base::UnixMillis;
use quorate_engines::memcached::RunningMemcached;
use tokio::fs::File;
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, BufWriter};
use tokio::net::UnixStream;
use tokio::time::{Instant, sleep, timeout};

const HEADER: &str = "quorate memcached items 1";
const ANSWER_MAX: Duration = Duration::from_secs(2);
/// The time limit for evicting slab pages in one reconcile pass. The next pass continues.
const SHRINK_MAX: Duration = Duration::from_millis(400);
/// The retry delay while Memcached's single LRU crawler or slab page mover is busy.
const BUSY_PAUSE: Duration = Duration::from_millis(2);
/// The amount by which Memcached may exceed its memory limit. It gives each of its 64 slab classes one page beyond the limit.
const OVERDRAFT_BYTES: u64 = 64 << 20;

struct MemcachedConnection(BufReader<UnixStream>);

impl MemcachedConnection {
    async fn open(socket: &Path) -> io::Result<MemcachedConnection> {
        Ok(MemcachedConnection(BufReader::new(
            UnixStream::connect(socket).await?,
        )))
    }

    /// Sends a command, and returns the first line of the reply.
    async fn ask(&mut self, command: &str) -> io::Result<String> {
        self.0
            .write_all(format!("{command}\r\n").as_bytes())
            .await?;
        read_line(&mut self.0).await
    }

    /// The bytes of all of Memcached's slab pages, including those whose items are gone, and the slab class that has the most
    /// pages.
    async fn allocated(&mut self) -> io::Result<(u64, Option<String>)> {
        let mut line = self.ask("stats slabs").await?;
        let mut bytes = None;
        let mut largest = None;
        while let Some((name, value)) = line
            .strip_prefix("STAT ")
            .and_then(|stat| stat.split_once(' '))
        {
            let value = value.parse::<u64>().ok();
            if let Some(class) = name.strip_suffix(":total_pages") {
                largest = largest.max(Some((value, class.to_owned())));
            } else if name == "total_malloced" {
                bytes = value;
            }
            line = read_line(&mut self.0).await?;
        }
        Ok((
            bytes.ok_or_else(|| unexpected(&line))?,
            largest.map(|(_, class)| class),
        ))
    }

    /// Reads an item from Memcached, and returns the command that would restore it; empty if the item is gone.
    async fn item(&mut self, key: &[u8]) -> io::Result<Vec<u8>> {
        // Base64 would make a long key too long, so only keys that need it get it.
        let (key, encoding) = match key.iter().any(|byte| b" \r\n\0".contains(byte)) {
            true => (STANDARD.encode(key).into_bytes(), " b"),
            false => (key.to_vec(), ""),
        };
        self.0
            .write_all(
                &[
                    b"mg ",
                    &key[..],
                    format!(" v f t u{encoding}\r\n").as_bytes(),
                ]
                .concat(),
            )
            .await?;
        let line = read_line(&mut self.0).await?;
        if line.starts_with("EN") {
            return Ok(Vec::new());
        }
        let (size, flags, expires) = read_value_line(&line).ok_or_else(|| unexpected(&line))?;
        let mut value = vec![0; size + 2];
        self.0.read_exact(&mut value).await?;
        let rest = format!(" {size} F{flags} T{expires} q{encoding}\r\n");
        Ok([b"ms ", &key[..], rest.as_bytes(), &value].concat())
    }
}

/// Parses a Memcached meta reply such as `VA 5 f0 t60`: the size, the flags, and the expiry in Unix time, or 0.
fn read_value_line(line: &str) -> Option<(usize, &str, u64)> {
    let mut words = line.strip_prefix("VA ")?.split(' ');
    let size = words.next()?.parse().ok()?;
    let flags = words.next()?.strip_prefix('f')?;
    let expires = match words.next()?.strip_prefix('t')? {
        "-1" => 0,
        seconds => UnixMillis::now().0 / 1_000 + seconds.parse::<u64>().ok()?,
    };
    Some((size, flags, expires))
}

/// Reads the key of `key=a%20b exp=-1 …`.
fn read_key(line: &str) -> Option<Vec<u8>> {
    let mut parts = line.strip_prefix("key=")?.split(' ').next()?.split('%');
    let mut key = parts.next()?.as_bytes().to_vec();
    for part in parts {
        let (code, plain) = part.split_at_checked(2)?;
        key.push(u8::from_str_radix(code, 16).ok()?);
        key.extend_from_slice(plain.as_bytes());
    }
    Some(key)
}

async fn read_line(from: &mut (impl AsyncBufRead + Unpin)) -> io::Result<String> {
    let mut line = String::new();
    match from.read_line(&mut line).await? {
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        _ => Ok(line.trim_end().to_owned()),
    }
}

fn unexpected(line: &str) -> io::Error {
    io::Error::other(format!("Memcached answered `{line}`"))
}

/// The Unix socket of a serverless cache's engine.
pub(crate) fn socket_of(server: &RunningMemcached) -> &Path {
    server
        .socket()
        .expect("the engine of a serverless cache is started behind a front")
}

/// Sets Memcached's memory limit to the value that `decide` computes from the bytes in use, and evicts slab pages above it. Returns
/// both numbers.
pub(crate) async fn limit_memory(
    socket: &Path,
    decide: impl FnOnce(u64) -> u64,
) -> io::Result<(u64, u64)> {
    let until = Instant::now() + SHRINK_MAX;
    let limiting = async {
        let mut server = MemcachedConnection::open(socket).await?;
        let (mut used, mut largest) = server.allocated().await?;
        let limit = decide(used);
        let answer = server
            .ask(&format!("cache_memlimit {}", limit >> 20))
            .await?;
        if answer != "OK" {
            return Err(unexpected(&answer));
        }
        // Evict slab pages explicitly: when its limit is lowered, Memcached frees only pages that are empty.
        while used > limit + OVERDRAFT_BYTES
            && Instant::now() < until
            && let Some(class) = largest
        {
            // Memcached 1.6.38 crashes if it is left to choose the class (-1).
            if server.ask(&format!("slabs reassign {class} 0")).await? != "OK" {
                sleep(BUSY_PAUSE).await;
            }
            (used, largest) = server.allocated().await?;
        }
        Ok((used, limit))
    };
    timeout(ANSWER_MAX, limiting).await?
}

/// Writes all items to a file. Each is as it was at some point during the call.
pub(crate) async fn save(socket: &Path, target: &Path) -> io::Result<()> {
    let mut server = MemcachedConnection::open(socket).await?;
    // Memcached's LRU crawler holds locks while its client reads slowly. So list all keys before reading any value.
    let listing = target.with_extension("keys");
    let mut keys = BufWriter::new(File::create(&listing).await?);
    let mut listed = BufReader::new(File::open(&listing).await?).lines();
    tokio::fs::remove_file(&listing).await?;
    // List the keys by walking Memcached's hash table. A walk along its LRU lists would miss items that clients access meanwhile.
    let mut line = loop {
        match server.ask("lru_crawler metadump hash").await? {
            line if line.starts_with("BUSY") => sleep(BUSY_PAUSE).await,
            line => break line,
        }
    };
    while line.starts_with("key=") {
        keys.write_all((line + "\n").as_bytes()).await?;
        line = read_line(&mut server.0).await?;
    }
    if line != "END" {
        return Err(unexpected(&line));
    }
    keys.flush().await?;
    let mut file = BufWriter::new(File::create(target).await?);
    file.write_all(format!("{HEADER}\r\n").as_bytes()).await?;
    while let Some(line) = listed.next_line().await? {
        let key = read_key(&line).ok_or_else(|| unexpected(&line))?;
        file.write_all(&server.item(&key).await?).await?;
    }
    file.flush().await
}

/// Stores the items of a file that [`save`] wrote, and removes the file.
pub(crate) async fn load(socket: &Path, source: &Path) -> io::Result<()> {
    let mut file = BufReader::new(File::open(source).await?);
    if read_line(&mut file).await? != HEADER {
        return Err(io::Error::other(
            "the file is not a snapshot of Memcached that this version reads",
        ));
    }
    let (answers, mut requests) = UnixStream::connect(socket).await?.into_split();
    let send = async {
        tokio::io::copy_buf(&mut file, &mut requests).await?;
        requests.write_all(b"mn\r\n").await
    };
    // Memcached replies to quiet commands only if they fail.
    let confirm = async {
        match read_line(&mut BufReader::new(answers)).await?.as_str() {
            "MN" => Ok(()),
            line => Err(unexpected(line)),
        }
    };
    tokio::try_join!(send, confirm)?;
    tokio::fs::remove_file(source).await
}
