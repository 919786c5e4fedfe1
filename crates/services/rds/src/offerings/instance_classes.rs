//! Instance classes by AWS's names, with their vCPUs and memory.
//!
//! The figures are those of the RDS user guide's table of hardware specifications.

use std::collections::HashMap;
use std::sync::LazyLock;

const MIB: u64 = 1 << 20;

/// One instance class.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InstanceClass {
    /// The instance class's name, as in `db.m5.large`.
    pub name: String,
    /// `DBInstanceVCPU`.
    pub vcpus: u32,
    /// The instance class's memory in bytes: `DBInstanceClassMemory` in parameter formulas.
    pub memory_bytes: u64,
}

/// A family of classes whose sizes have one ratio of memory to vCPUs.
struct InstanceClassFamily {
    name: &'static str,
    mib_per_vcpu: u64,
    sizes: &'static [(&'static str, u32)],
}

/// The sizes of the burstable instance classes, each with its vCPUs and its memory in mebibytes. Up to `large` they differ only in
/// memory.
const BURSTABLE: [(&str, u32, u64); 6] = [
    ("micro", 2, 1_024),
    ("small", 2, 2_048),
    ("medium", 2, 4_096),
    ("large", 2, 8_192),
    ("xlarge", 4, 16_384),
    ("2xlarge", 8, 32_768),
];
const BURSTABLE_FAMILIES: [&str; 2] = ["t3", "t4g"];

const SIZES: [(&str, u32); 11] = [
    ("medium", 1),
    ("large", 2),
    ("xlarge", 4),
    ("2xlarge", 8),
    ("4xlarge", 16),
    ("8xlarge", 32),
    ("12xlarge", 48),
    ("16xlarge", 64),
    ("24xlarge", 96),
    ("32xlarge", 128),
    ("48xlarge", 192),
];

/// The first `count` instance sizes from `large` upwards, for class families that skip no size.
const fn up_to(count: usize) -> &'static [(&'static str, u32)] {
    SIZES.split_at(count + 1).0.split_at(1).1
}

const UP_TO_16: &[(&str, u32)] = up_to(7);
const MEDIUM_TO_16: &[(&str, u32)] = SIZES.split_at(8).0;
const UP_TO_24: &[(&str, u32)] = up_to(8);
const UP_TO_32: &[(&str, u32)] = up_to(9);
const UP_TO_48: &[(&str, u32)] = &[
    ("large", 2),
    ("xlarge", 4),
    ("2xlarge", 8),
    ("4xlarge", 16),
    ("8xlarge", 32),
    ("12xlarge", 48),
    ("16xlarge", 64),
    ("24xlarge", 96),
    ("48xlarge", 192),
];

const COMPUTE_MIB: u64 = 2_048;
const GENERAL_MIB: u64 = 4_096;
const MEMORY_MIB: u64 = 8_192;

const FAMILIES: [InstanceClassFamily; 19] = [
    family("c6gd", COMPUTE_MIB, MEDIUM_TO_16),
    family("m5", GENERAL_MIB, UP_TO_24),
    family("m5d", GENERAL_MIB, UP_TO_24),
    family("m6g", GENERAL_MIB, UP_TO_16),
    family("m6gd", GENERAL_MIB, UP_TO_16),
    family("m6i", GENERAL_MIB, UP_TO_32),
    family("m6id", GENERAL_MIB, UP_TO_32),
    family("m7g", GENERAL_MIB, UP_TO_16),
    family("m7i", GENERAL_MIB, UP_TO_48),
    family("m8g", GENERAL_MIB, UP_TO_48),
    family("r5", MEMORY_MIB, UP_TO_24),
    family("r5d", MEMORY_MIB, UP_TO_24),
    family("r6g", MEMORY_MIB, UP_TO_16),
    family("r6gd", MEMORY_MIB, UP_TO_16),
    family("r6i", MEMORY_MIB, UP_TO_32),
    family("r6id", MEMORY_MIB, UP_TO_32),
    family("r7g", MEMORY_MIB, UP_TO_16),
    family("r7i", MEMORY_MIB, UP_TO_48),
    family("r8g", MEMORY_MIB, UP_TO_48),
];

/// Retired instance classes, which older stacks still name. They work, but are not listed: vCPUs and mebibytes each.
const RETIRED: [(&str, u32, u64); 22] = [
    ("t2.micro", 1, 1_024),
    ("t2.small", 1, 2_048),
    ("t2.medium", 2, 4_096),
    ("t2.large", 2, 8_192),
    ("t2.xlarge", 4, 16_384),
    ("t2.2xlarge", 8, 32_768),
    ("m3.medium", 1, 3_840),
    ("m3.large", 2, 7_680),
    ("m3.xlarge", 4, 15_360),
    ("m3.2xlarge", 8, 30_720),
    ("m4.large", 2, 8_192),
    ("m4.xlarge", 4, 16_384),
    ("m4.2xlarge", 8, 32_768),
    ("m4.4xlarge", 16, 65_536),
    ("m4.10xlarge", 40, 163_840),
    ("m4.16xlarge", 64, 262_144),
    ("r4.large", 2, 15_616),
    ("r4.xlarge", 4, 31_232),
    ("r4.2xlarge", 8, 62_464),
    ("r4.4xlarge", 16, 124_928),
    ("r4.8xlarge", 32, 249_856),
    ("r4.16xlarge", 64, 499_712),
];

const fn family(
    name: &'static str,
    mib_per_vcpu: u64,
    sizes: &'static [(&'static str, u32)],
) -> InstanceClassFamily {
    InstanceClassFamily {
        name,
        mib_per_vcpu,
        sizes,
    }
}

/// Every class that can be ordered, in a fixed order.
#[must_use]
pub fn all_classes() -> Vec<InstanceClass> {
    let class = |family: &str, size: &str, vcpus: u32, mib: u64| InstanceClass {
        name: format!("db.{family}.{size}"),
        vcpus,
        memory_bytes: mib * MIB,
    };
    let burstable = BURSTABLE_FAMILIES.iter().flat_map(|family| {
        BURSTABLE
            .iter()
            .map(move |(size, vcpus, mib)| class(family, size, *vcpus, *mib))
    });
    let others = FAMILIES.iter().flat_map(|family| {
        let ratio = family.mib_per_vcpu;
        family
            .sizes
            .iter()
            .map(move |(size, vcpus)| class(family.name, size, *vcpus, u64::from(*vcpus) * ratio))
    });
    burstable.chain(others).collect()
}

/// The class with this name.
#[must_use]
pub fn find_class(name: &str) -> Option<InstanceClass> {
    static BY_NAME: LazyLock<HashMap<String, InstanceClass>> = LazyLock::new(|| {
        let retired = RETIRED.map(|(name, vcpus, mib)| InstanceClass {
            name: format!("db.{name}"),
            vcpus,
            memory_bytes: mib * MIB,
        });
        let classes = all_classes().into_iter().chain(retired);
        classes.map(|class| (class.name.clone(), class)).collect()
    });
    BY_NAME.get(name).cloned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn classes_have_the_hardware_that_the_user_guide_names() {
        for (name, vcpus, gib) in [
            ("db.t2.micro", 1, 1),
            ("db.r4.2xlarge", 8, 61),
            ("db.t3.micro", 2, 1),
            ("db.t4g.2xlarge", 8, 32),
            ("db.m5.24xlarge", 96, 384),
            ("db.m6gd.large", 2, 8),
            ("db.c6gd.medium", 1, 2),
            ("db.c6gd.xlarge", 4, 8),
            ("db.m7i.48xlarge", 192, 768),
            ("db.r6g.large", 2, 16),
            ("db.r6i.32xlarge", 128, 1024),
        ] {
            let class = find_class(name).unwrap();
            assert_eq!(
                (class.vcpus, class.memory_bytes),
                (vcpus, gib << 30),
                "{name}"
            );
        }
    }

    #[test]
    fn classes_that_do_not_exist_are_not_found() {
        for name in [
            "",
            "db.m5",
            "m5.large",
            "db.m5.micro",
            "db.m7i.32xlarge",
            "db.r6g.24xlarge",
        ] {
            assert_eq!(find_class(name), None, "{name}");
        }
    }
}
