//! Every value that the API accepts for a parameter is one that the installed engine starts with, or refuses by name.

#![allow(clippy::unwrap_used, clippy::print_stdout)]

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use quorate_elasticache::model::{CacheEngine, InstalledCacheVersion};
use quorate_elasticache::offerings::{
    CacheParameterValueType, ConfigDirective, ParameterDefinition, effective_parameters, family_of,
    find_node_type, parameters_of,
};
use quorate_engines::find_memcached;

const DEADLINE: Duration = Duration::from_secs(20);

/// The boundary values of a parameter, or all its values if they are few.
fn edges(parameter: &ParameterDefinition) -> Vec<String> {
    let texts = |values: &[&str]| values.iter().map(|value| (*value).to_owned()).collect();
    match parameter.kind {
        CacheParameterValueType::YesNo => texts(&["yes", "no"]),
        CacheParameterValueType::Bit => texts(&["0", "1"]),
        CacheParameterValueType::Integer(first, last)
        | CacheParameterValueType::ZeroOr(first, last) => {
            vec![first.to_string(), last.to_string()]
        }
        CacheParameterValueType::Factor => texts(&["1.01", "10.0"]),
        CacheParameterValueType::Words(words) => texts(words),
        CacheParameterValueType::Letters(letters) => texts(&[letters, ""]),
        CacheParameterValueType::Blocked | CacheParameterValueType::Owned => Vec::new(),
    }
}

struct MemcachedUnderTest {
    version: InstalledCacheVersion,
    program: std::path::PathBuf,
}

struct MemcachedTestProcess(Child, SocketAddr);

impl Drop for MemcachedTestProcess {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

impl MemcachedUnderTest {
    fn directives(&self, set: &[(&str, &str)]) -> Vec<ConfigDirective> {
        let micro = find_node_type("cache.t3.micro").unwrap();
        let set = set
            .iter()
            .map(|(name, value)| ((*name).into(), (*value).into()));
        let set: BTreeMap<String, String> = set.collect();
        effective_parameters(&self.version, micro, false, &set)
    }

    /// Starts the server, and waits until it answers.
    fn start(&self, set: &[(&str, &str)]) -> MemcachedTestProcess {
        let at = quorate_base::reserve_loopback_port().unwrap();
        let mut command = Command::new(&self.program);
        command.args(["-l", "127.0.0.1", "-U", "0", "-u", "nobody", "-p"]);
        command.arg(at.port().to_string());
        for directive in self.directives(set) {
            // Lower Memcached's connection limit (`-c`) to fit the test's file descriptor limit.
            let value = if directive.name == "-c" {
                "100"
            } else {
                &directive.value
            };
            command.arg(&directive.name);
            command.args(Some(value).filter(|value| !value.is_empty()));
        }
        let child = command.stderr(Stdio::piped()).spawn().unwrap();
        let mut running = MemcachedTestProcess(child, at);
        let since = Instant::now();
        while TcpStream::connect(at).is_err() {
            if let Some(exit) = running.0.try_wait().unwrap() {
                let mut said = String::new();
                running
                    .0
                    .stderr
                    .take()
                    .unwrap()
                    .read_to_string(&mut said)
                    .unwrap();
                panic!("{set:?}: {exit}: {said}");
            }
            assert!(since.elapsed() < DEADLINE, "{set:?}: it does not answer");
            std::thread::sleep(Duration::from_millis(2));
        }
        running
    }
}

fn memcached() -> MemcachedUnderTest {
    let found = find_memcached(&[]).unwrap().remove(0);
    MemcachedUnderTest {
        version: InstalledCacheVersion {
            engine: CacheEngine::Memcached,
            version: found.version,
        },
        program: found.program,
    }
}

#[test]
fn memcached_starts_with_every_value_that_is_accepted() {
    let memcached = memcached();
    let family = family_of(CacheEngine::Memcached, &memcached.version.version).unwrap();
    for parameter in parameters_of(&family).into_iter().filter(|p| p.modifiable) {
        for value in edges(parameter) {
            memcached.start(&[(parameter.name, &value)]);
        }
    }
    // With this much connection overhead little memory is left for items, and the item size limit is half of that.
    let overhead = ("memcached_connections_overhead", "10000");
    memcached.start(&[overhead, ("max_item_size", "134217728")]);
}

#[test]
fn memcached_has_slabs_of_many_sizes_by_default() {
    let running = memcached().start(&[]);
    let mut client = TcpStream::connect(running.1).unwrap();
    let sizes = [100, 1_000, 10_000, 100_000];
    for size in sizes {
        write!(
            client,
            "set k{size} 0 0 {size} noreply\r\n{}\r\n",
            "x".repeat(size)
        )
        .unwrap();
    }
    write!(client, "stats slabs\r\nquit\r\n").unwrap();
    let mut said = String::new();
    client.read_to_string(&mut said).unwrap();
    let chunks = said
        .lines()
        .filter_map(|line| line.split_once(":chunk_size "));
    let chunks: Vec<usize> = chunks.map(|(_, size)| size.parse().unwrap()).collect();
    println!("chunks of {chunks:?} bytes");
    for size in sizes {
        let fits = |chunk: &&usize| (size..size * 3 / 2 + 100).contains(chunk);
        assert!(chunks.iter().any(|c| fits(&c)), "{size}: {chunks:?}");
    }
}
