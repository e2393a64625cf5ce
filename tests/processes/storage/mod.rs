//! Damaged and full disks, backups and recovery.

mod backup_layout;
pub(crate) mod backups;
mod checksums;
mod damage;
mod disk;
mod full_disk;
mod newer_backups;
mod printed_backups;
mod recovery;
