//! Parameters of Memcached that caches take.
//!
//! Names and bounds are those of the ElastiCache user guide; defaults are those of a modern Memcached.

use super::CacheParameterValueType::{Bit, Factor, Integer, Owned, Words};
use super::ParameterDefinition;
use super::definition::at_start;

#[rustfmt::skip]
pub(super) const PARAMETERS: &[ParameterDefinition] = &[
    at_start("backlog_queue_limit", "1024", Integer(1024, 1024),
        "Length of the queue of connections that wait to be accepted.").fixed(),
    at_start("binding_protocol", "auto", Words(&["auto", "ascii"]), "The protocol that clients speak."),
    at_start("cas_disabled", "0", Bit, "Whether check-and-set is off."),
    at_start("chunk_size", "48", Integer(48, 4096), "Minimum bytes for the key, value and flags of an item."),
    at_start("chunk_size_growth_factor", "1.25", Factor, "How much larger each class of chunks is than the one before."),
    at_start("disable_flush_all", "0", Bit, "Whether flush_all is refused."),
    at_start("error_on_memory_exhausted", "0", Bit, "Whether a full cache returns errors instead of evicting items."),
    at_start("hash_algorithm", "murmur3", Words(&["murmur3", "jenkins"]), "The hash algorithm for keys."),
    at_start("hashpower_init", "16", Integer(16, 16), "Initial size of the hash table, as a power of two.").fixed(),
    at_start("idle_timeout", "0", Integer(0, 86_400), "Seconds after which an idle client is disconnected; 0 for never."),
    at_start("inline_ascii_resp", "0", Bit, "Whether items hold their text replies.").recorded("Memcached no longer has it"),
    at_start("large_memory_pages", "0", Bit, "Whether large memory pages are requested.").fixed(),
    at_start("lock_down_paged_memory", "0", Bit, "Whether memory is locked.").fixed(),
    at_start("lru_crawler", "1", Bit, "Whether expired items are looked for in the background."),
    at_start("lru_maintainer", "1", Bit, "Whether items move between queues in the background."),
    at_start("max_cache_memory", "0", Owned, "Memory for items, in mebibytes; depends on the node type.").fixed(),
    at_start("max_item_size", "1048576", Integer(1024, 134_217_728), "Bytes of the largest item."),
    at_start("max_simultaneous_connections", "65000", Integer(65_000, 65_000), "Maximum number of simultaneous clients.").fixed(),
    at_start("maxconns_fast", "1", Bit, "Whether clients above the limit are refused rather than kept waiting."),
    at_start("memcached_connections_overhead", "100", Integer(0, 10_000), "Mebibytes reserved for uses other than items."),
    at_start("no_modern", "0", Bit,
        "Switches the features of version 1.5 off.").recorded("each of those features has a parameter of its own"),
    at_start("num_threads", "0", Owned, "Number of threads; depends on the node type.").fixed(),
    at_start("requests_per_event", "20", Integer(20, 20), "Requests of one client before others have their turn.").fixed(),
    at_start("slab_automove", "1", Integer(0, 2), "How eagerly memory moves between classes."),
    at_start("slab_chunk_max", "524288", Integer(1024, 1_048_576), "Bytes of the largest chunk; larger items are split."),
    at_start("slab_reassign", "1", Bit, "Whether memory can move between classes."),
    at_start("track_sizes", "0", Bit, "Whether sizes of items are counted."),
    at_start("watch", "enabled", Words(&["enabled", "disabled"]), "Whether clients may watch the log."),
    at_start("watcher_logbuf_size", "256", Integer(64, 65_536), "Size of each watcher's log buffer, in kibibytes."),
    at_start("worker_logbuf_size", "64", Integer(64, 65_536),
        "Kibibytes of log that each worker holds.").recorded("Memcached takes it for a list of slab sizes too"),
];
