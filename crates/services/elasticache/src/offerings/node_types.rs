//! Node types by AWS's names, with what AWS publishes of each.
//!
//! The figures are those of the ElastiCache user guide's tables of node-type specific parameters. For t2, m4, r4 and the
//! families m8g, r8g, c7gn and c8gn, Memcached gets the memory that the guide gives for Valkey.

/// One node type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NodeType {
    /// As in `cache.t3.micro`.
    pub name: &'static str,
    /// The node type's `maxmemory` for Redis and Valkey, in bytes, before reserved memory is subtracted.
    pub maxmemory_bytes: u64,
    /// The node type's `max_cache_memory` for Memcached, in mebibytes, before the connections' overhead is subtracted.
    pub max_cache_memory_mib: u64,
    /// vCPUs; Memcached's `num_threads`.
    pub vcpus: u32,
}

const fn node(
    name: &'static str,
    maxmemory_bytes: u64,
    max_cache_memory_mib: u64,
    vcpus: u32,
) -> NodeType {
    NodeType {
        name,
        maxmemory_bytes,
        max_cache_memory_mib,
        vcpus,
    }
}

const NODE_TYPES: &[NodeType] = &[
    node("cache.t2.micro", 581_959_680, 555, 1),
    node("cache.t2.small", 1_665_138_688, 1_588, 1),
    node("cache.t2.medium", 3_461_349_376, 3_301, 2),
    node("cache.t3.micro", 536_870_912, 512, 2),
    node("cache.t3.small", 1_471_026_299, 1_402, 2),
    node("cache.t3.medium", 3_317_862_236, 3_164, 2),
    node("cache.t4g.micro", 536_870_912, 512, 2),
    node("cache.t4g.small", 1_471_026_299, 1_402, 2),
    node("cache.t4g.medium", 3_317_862_236, 3_164, 2),
    node("cache.m4.large", 6_892_593_152, 6_573, 2),
    node("cache.m4.xlarge", 15_328_501_760, 14_618, 4),
    node("cache.m4.2xlarge", 31_889_126_359, 30_411, 8),
    node("cache.m4.4xlarge", 65_257_290_629, 62_234, 16),
    node("cache.m4.10xlarge", 166_047_614_239, 158_355, 40),
    node("cache.m5.large", 6_854_542_746, 6_537, 2),
    node("cache.m5.xlarge", 13_891_921_715, 13_248, 4),
    node("cache.m5.2xlarge", 27_966_669_210, 26_671, 8),
    node("cache.m5.4xlarge", 56_116_178_125, 53_516, 16),
    node("cache.m5.12xlarge", 168_715_971_994, 160_900, 48),
    node("cache.m5.24xlarge", 337_500_562_842, 321_865, 96),
    node("cache.m6g.large", 6_854_542_746, 6_537, 2),
    node("cache.m6g.xlarge", 13_891_921_715, 13_248, 4),
    node("cache.m6g.2xlarge", 27_966_669_210, 26_671, 8),
    node("cache.m6g.4xlarge", 56_116_178_125, 53_516, 16),
    node("cache.m6g.8xlarge", 111_325_552_312, 107_000, 32),
    node("cache.m6g.12xlarge", 168_715_971_994, 160_900, 48),
    node("cache.m6g.16xlarge", 225_000_375_228, 214_577, 64),
    node("cache.m7g.large", 6_854_542_746, 6_537, 2),
    node("cache.m7g.xlarge", 13_891_921_715, 13_248, 4),
    node("cache.m7g.2xlarge", 27_966_669_210, 26_671, 8),
    node("cache.m7g.4xlarge", 56_116_178_125, 53_516, 16),
    node("cache.m7g.8xlarge", 111_325_552_312, 107_000, 32),
    node("cache.m7g.12xlarge", 168_715_971_994, 160_900, 48),
    node("cache.m7g.16xlarge", 225_000_375_228, 214_577, 64),
    node("cache.m8g.large", 7_294_178_820, 6_956, 2),
    node("cache.m8g.xlarge", 15_222_495_510, 14_517, 4),
    node("cache.m8g.2xlarge", 31_866_224_640, 30_390, 8),
    node("cache.m8g.4xlarge", 65_856_864_256, 62_806, 16),
    node("cache.m8g.8xlarge", 133_838_143_488, 127_638, 32),
    node("cache.m8g.12xlarge", 201_819_422_720, 192_470, 48),
    node("cache.m8g.16xlarge", 269_800_701_952, 257_302, 64),
    node("cache.r4.large", 13_201_781_556, 12_590, 2),
    node("cache.r4.xlarge", 26_898_228_839, 25_652, 4),
    node("cache.r4.2xlarge", 54_197_537_997, 51_686, 8),
    node("cache.r4.4xlarge", 108_858_546_586, 103_815, 16),
    node("cache.r4.8xlarge", 218_255_432_090, 208_144, 32),
    node("cache.r4.16xlarge", 437_021_573_120, 416_776, 64),
    node("cache.r5.large", 14_037_181_030, 13_387, 2),
    node("cache.r5.xlarge", 28_261_849_702, 26_953, 4),
    node("cache.r5.2xlarge", 56_711_183_565, 54_084, 8),
    node("cache.r5.4xlarge", 113_609_865_216, 108_347, 16),
    node("cache.r5.12xlarge", 341_206_346_547, 325_400, 48),
    node("cache.r5.24xlarge", 682_485_973_811, 650_869, 96),
    node("cache.r6g.large", 14_037_181_030, 13_387, 2),
    node("cache.r6g.xlarge", 28_261_849_702, 26_953, 4),
    node("cache.r6g.2xlarge", 56_711_183_565, 54_084, 8),
    node("cache.r6g.4xlarge", 113_609_865_216, 108_347, 16),
    node("cache.r6g.8xlarge", 225_000_375_228, 214_577, 32),
    node("cache.r6g.12xlarge", 341_206_346_547, 325_400, 48),
    node("cache.r6g.16xlarge", 450_000_750_456, 429_154, 64),
    node("cache.r6gd.xlarge", 28_261_849_702, 26_953, 4),
    node("cache.r6gd.2xlarge", 56_711_183_565, 54_084, 8),
    node("cache.r6gd.4xlarge", 113_609_865_216, 108_347, 16),
    node("cache.r6gd.8xlarge", 225_000_375_228, 214_577, 32),
    node("cache.r6gd.12xlarge", 341_206_346_547, 325_400, 48),
    node("cache.r6gd.16xlarge", 450_000_750_456, 429_154, 64),
    node("cache.r7g.large", 14_037_181_030, 13_387, 2),
    node("cache.r7g.xlarge", 28_261_849_702, 26_953, 4),
    node("cache.r7g.2xlarge", 56_711_183_565, 54_084, 8),
    node("cache.r7g.4xlarge", 113_609_865_216, 108_347, 16),
    node("cache.r7g.8xlarge", 225_000_375_228, 214_577, 32),
    node("cache.r7g.12xlarge", 341_206_346_547, 325_400, 48),
    node("cache.r7g.16xlarge", 450_000_750_456, 429_154, 64),
    node("cache.r8g.large", 15_222_495_510, 14_517, 2),
    node("cache.r8g.xlarge", 31_866_224_640, 30_390, 4),
    node("cache.r8g.2xlarge", 65_856_864_256, 62_806, 8),
    node("cache.r8g.4xlarge", 133_838_143_488, 127_638, 16),
    node("cache.r8g.8xlarge", 269_800_701_952, 257_302, 32),
    node("cache.r8g.12xlarge", 405_763_260_416, 386_966, 48),
    node("cache.r8g.16xlarge", 541_725_818_880, 516_630, 64),
    node("cache.c7gn.large", 3_317_862_236, 3_164, 2),
    node("cache.c7gn.xlarge", 6_854_542_746, 6_537, 4),
    node("cache.c7gn.2xlarge", 13_891_921_715, 13_248, 8),
    node("cache.c7gn.4xlarge", 27_966_669_210, 26_671, 16),
    node("cache.c7gn.8xlarge", 56_116_178_125, 53_516, 32),
    node("cache.c7gn.12xlarge", 84_357_985_997, 80_450, 48),
    node("cache.c7gn.16xlarge", 113_609_865_216, 108_346, 64),
    node("cache.c8gn.large", 3_330_020_474, 3_175, 2),
    node("cache.c8gn.xlarge", 7_294_178_820, 6_956, 4),
    node("cache.c8gn.2xlarge", 15_222_495_510, 14_517, 8),
    node("cache.c8gn.4xlarge", 31_866_224_640, 30_390, 16),
    node("cache.c8gn.8xlarge", 65_856_864_256, 62_806, 32),
    node("cache.c8gn.12xlarge", 99_847_503_872, 95_222, 48),
    node("cache.c8gn.16xlarge", 133_838_143_488, 127_638, 64),
];

/// All node types, families together, small ones first.
#[must_use]
pub fn node_types() -> &'static [NodeType] {
    NODE_TYPES
}

/// The node type of that name.
#[must_use]
pub fn find_node_type(name: &str) -> Option<&'static NodeType> {
    NODE_TYPES.iter().find(|node| node.name == name)
}

/// Whether a node type keeps seldom used items on its disk.
#[must_use]
pub fn has_data_tiering(node_type: &str) -> bool {
    node_type.starts_with("cache.r6gd.")
}

impl NodeType {
    /// `maxclients`: the smallest burstable types take fewer.
    #[must_use]
    pub fn clients_max(&self) -> u32 {
        match self.name {
            "cache.t2.micro" | "cache.t2.small" | "cache.t2.medium" | "cache.t3.micro"
            | "cache.t4g.micro" => 20_000,
            "cache.t3.small" | "cache.t3.medium" => 46_000,
            _ => 65_000,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn types_are_found_by_their_full_name() {
        let micro = find_node_type("cache.t3.micro").unwrap();
        assert_eq!((micro.maxmemory_bytes, micro.vcpus), (512 << 20, 2));
        assert_eq!(find_node_type("t3.micro"), None);
        assert_eq!(find_node_type("cache.t9.micro"), None);
    }
}
