//! Storage types with their limits, and what a request may ask of them.

use quorate_rds::decide::storage::growth_min;
use quorate_rds::model::InstanceSettings;
use quorate_wire::parameter_tables::ParameterBackedRecord;

use crate::{RdsError, Result, invalid, refused};

/// The smallest storage for which gp3 takes an IOPS figure.
const GP3_IOPS_FROM_GIB: u32 = 400;
/// The IOPS that gp3 has by default.
const GP3_IOPS: u32 = 3_000;
const GP3_THROUGHPUT_MIBPS: u32 = 125;

/// A DB instance's `StorageType`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StorageType {
    Standard,
    Gp2,
    Gp3,
    Io1,
    Io2,
}

impl StorageType {
    pub(crate) const ALL: [StorageType; 5] = [
        StorageType::Standard,
        StorageType::Gp2,
        StorageType::Gp3,
        StorageType::Io1,
        StorageType::Io2,
    ];

    pub(crate) fn parse(text: &str) -> Result<StorageType> {
        StorageType::ALL
            .into_iter()
            .find(|kind| kind.as_str() == text)
            .ok_or_else(|| RdsError::StorageTypeNotSupported(text.to_owned()))
    }

    pub(crate) fn as_str(self) -> &'static str {
        match self {
            StorageType::Standard => "standard",
            StorageType::Gp2 => "gp2",
            StorageType::Gp3 => "gp3",
            StorageType::Io1 => "io1",
            StorageType::Io2 => "io2",
        }
    }

    /// Whether Multi-AZ DB clusters support this storage type.
    pub(crate) fn is_for_clusters(self) -> bool {
        matches!(self, StorageType::Gp3 | StorageType::Io1 | StorageType::Io2)
    }

    /// The minimum and maximum `AllocatedStorage` of this storage type, in GiB.
    pub(crate) fn size_gib(self) -> (u32, u32) {
        match self {
            StorageType::Standard => (5, 3_072),
            StorageType::Gp2 | StorageType::Gp3 => (20, 65_536),
            StorageType::Io1 | StorageType::Io2 => (100, 65_536),
        }
    }

    /// The minimum and maximum `Iops` of this storage type; none for types without provisioned IOPS.
    pub(crate) fn iops(self) -> Option<(u32, u32)> {
        match self {
            StorageType::Standard | StorageType::Gp2 => None,
            StorageType::Gp3 => Some((GP3_IOPS, 64_000)),
            StorageType::Io1 | StorageType::Io2 => Some((1_000, 256_000)),
        }
    }
}

/// The smallest accepted gp2 size, which is less than AWS documents.
const GP2_GIB_MIN: u32 = 5;

/// An instance's storage settings: those that a request gives, merged with the current ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct StorageSettings {
    pub(crate) kind: StorageType,
    pub(crate) size_gib: u32,
    pub(crate) iops: Option<u32>,
    pub(crate) size_max_gib: Option<u32>,
}

impl StorageSettings {
    /// Validates size, type and IOPS together. Fills in gp3's default IOPS, and drops a maximum that equals the size, which is
    /// how clients turn autoscaling off.
    pub(crate) fn checked(mut self) -> Result<StorageSettings> {
        let kind = self.kind.as_str();
        let (min, max) = self.kind.size_gib();
        // Accept less gp2 storage than AWS documents, because Terraform's documented examples ask for 10 GiB.
        let least = if self.kind == StorageType::Gp2 {
            GP2_GIB_MIN
        } else {
            min
        };
        if !(least..=max).contains(&self.size_gib) {
            return invalid(format!(
                "Invalid storage size for storage type {kind}: {}. Use {min} to {max} GiB.",
                self.size_gib
            ));
        }
        self.iops = self.checked_iops()?;
        self.size_max_gib = self.size_max_gib.filter(|most| *most != self.size_gib);
        if let Some(most) = self.size_max_gib
            && !(self.size_gib..=max).contains(&most)
        {
            return refused(format!(
                "Invalid max storage size for storage type {kind}: {most}"
            ));
        }
        Ok(self)
    }

    fn checked_iops(&self) -> Result<Option<u32>> {
        let kind = self.kind.as_str();
        match (self.kind.iops(), self.iops) {
            (None, None) => Ok(None),
            (None, Some(_)) => refused(format!("You can't specify IOPS for storage type {kind}.")),
            (Some((least, _)), None) if self.kind == StorageType::Gp3 => Ok(Some(least)),
            (Some(_), None) => refused(format!(
                "The parameter Iops must be provided for storage type {kind}."
            )),
            (Some((least, _)), Some(iops))
                if self.kind == StorageType::Gp3
                    && self.size_gib < GP3_IOPS_FROM_GIB
                    && iops != least =>
            {
                refused(format!(
                    "You can't specify IOPS or storage throughput for a storage size less than {GP3_IOPS_FROM_GIB}."
                ))
            }
            (Some((least, most)), Some(iops)) if !(least..=most).contains(&iops) => {
                refused(format!(
                    "Invalid iops value for storage type {kind}: {iops}. It must be between {least} and {most}."
                ))
            }
            (Some(_), Some(iops)) => Ok(Some(iops)),
        }
    }
}

/// Checks a `MaxAllocatedStorage` that is asked for: a tenth above the size, or the size itself, which turns growth off.
pub(crate) fn check_threshold(size_gib: u32, requested: Option<u32>) -> Result<()> {
    let least = size_gib.saturating_add(growth_min(size_gib));
    match requested {
        Some(most) if most != size_gib && most < least => refused(format!(
            "Invalid max storage size: {most}. It must be {least} GiB or more."
        )),
        _ => Ok(()),
    }
}

/// `StorageThroughput` as it was asked for. Only gp3 has one.
pub(crate) fn throughput_mibps(settings: &InstanceSettings) -> u32 {
    let requested = settings.member("StorageThroughput").concat().parse().ok();
    match StorageType::parse(&settings.storage_type) {
        Ok(StorageType::Gp3) => requested
            .filter(|mibps| *mibps > 0)
            .unwrap_or(GP3_THROUGHPUT_MIBPS),
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checked(
        kind: StorageType,
        size_gib: u32,
        iops: Option<u32>,
        size_max_gib: Option<u32>,
    ) -> Result<StorageSettings, RdsError> {
        let storage = StorageSettings {
            kind,
            size_gib,
            iops,
            size_max_gib,
        };
        storage.checked()
    }

    #[test]
    fn sizes_and_iops_have_limits_by_type() {
        assert!(checked(StorageType::Gp2, 10, None, None).is_ok());
        assert!(checked(StorageType::Gp2, 4, None, None).is_err());
        assert!(checked(StorageType::Gp2, 20, Some(1_000), None).is_err());
        assert!(checked(StorageType::Io1, 100, None, None).is_err());
        assert!(checked(StorageType::Io1, 100, Some(1_000), None).is_ok());
        assert!(checked(StorageType::Gp3, 100, Some(4_000), None).is_err());
        assert_eq!(
            checked(StorageType::Gp3, 100, None, None).unwrap().iops,
            Some(3_000)
        );
    }

    #[test]
    fn an_upper_size_equal_to_the_size_turns_growth_off() {
        let kept = checked(StorageType::Gp2, 50, None, Some(50)).unwrap();
        assert_eq!(kept.size_max_gib, None);
        assert!(checked(StorageType::Gp2, 50, None, Some(40)).is_err());
        for (requested, is_valid) in [
            (None, true),
            (Some(50), true),
            (Some(54), false),
            (Some(55), true),
        ] {
            assert_eq!(
                check_threshold(50, requested).is_ok(),
                is_valid,
                "{requested:?}"
            );
        }
    }
}
