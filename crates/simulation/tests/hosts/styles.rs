//! The ways in which hosts write, rotate, compress and delete their logs.

use fastrand::Rng;

use crate::lines::Lines;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rotation {
    Rename,
    CopyTruncate,
    /// The program starts a file with the next name.
    NewFile,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Compression {
    /// An archive has the modification time of its content, as with logrotate.
    Gzip,
    /// An archive has the time of its compression, as with log4j and the kubelet.
    GzipWithNewTime,
    /// The watch excludes `*.gz`.
    ExcludedGzip,
    Xz,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Style {
    pub(crate) rotation: Rotation,
    /// The name of a rotated file, where `#` stands for its number and `@` for its date.
    pub(crate) name: &'static str,
    pub(crate) watch: &'static str,
    pub(crate) lines: Lines,
    /// The number of rotated files that stay uncompressed.
    pub(crate) kept: usize,
    pub(crate) compression: Compression,
    /// The number of archives that are kept after those. Older files are deleted.
    pub(crate) archives: usize,
    /// True if the files are sometimes private to their program.
    pub(crate) changes_permissions: bool,
    pub(crate) is_usage_log: bool,
}

impl Style {
    pub(crate) const PLAIN: Style = Style {
        rotation: Rotation::Rename,
        name: "app.log.#",
        watch: "logs/*.log",
        lines: Lines::Random,
        kept: 5,
        compression: Compression::Gzip,
        archives: 100,
        changes_permissions: false,
        is_usage_log: false,
    };
    pub(crate) const SPLUNK: Style = Style { watch: "logs/app.log", archives: 0, is_usage_log: true, ..Style::PLAIN };

    pub(crate) fn random(random: &mut Rng) -> Style {
        let style = Style {
            rotation: if random.bool() { Rotation::Rename } else { Rotation::CopyTruncate },
            name: ["app.log.#", "app.log.#", "app.log-@", "app.log.@", "app-@.log"][random.usize(..5)],
            watch: ["logs", "logs/*.log", "logs/*.log", "logs/app.log", "links/*.log"][random.usize(..5)],
            lines: Lines::ALL[random.usize(..4)],
            kept: [0, 0, 1, 3][random.usize(..4)],
            ..Style::PLAIN
        };
        let archives = [0, 2, 100, 100][random.usize(..4)];
        match random.u8(..12) {
            0 => Style { rotation: Rotation::NewFile, name: "app-@.log", watch: "logs/*.log", archives, ..style },
            1 => Style { name: "app.#.log", archives, ..style },
            2..4 => Style { name: "old/app.log.#", archives, ..style },
            4 => Style { rotation: Rotation::Rename, compression: Compression::GzipWithNewTime, archives, ..style },
            5 => Style { compression: Compression::ExcludedGzip, archives, ..style },
            6 => Style { compression: Compression::Xz, archives, ..style },
            7..10 => Style { changes_permissions: true, ..style },
            _ => Style { archives, ..style },
        }
    }

    /// Returns true if the watch only uses the directory of the rotated files once one of them continues the log.
    pub(crate) fn has_unwatched_directory(&self) -> bool {
        self.name.contains('/') && self.watch != "logs"
    }

    /// Returns true if the watch finds the rotated files that are older than itself.
    pub(crate) fn finds_earlier_files(&self) -> bool {
        let may_be_other_workers = self.name == "app.#.log" && !["logs", "logs/*.log"].contains(&self.watch);
        !self.has_unwatched_directory() && !may_be_other_workers
    }

    pub(crate) const fn has_readable_archives(&self) -> bool {
        matches!(self.compression, Compression::Gzip | Compression::GzipWithNewTime)
    }
}
