//! Groups rotated files and archives by their log. Only the directories that have changed since the previous scan are
//! read, so that old archives cost an idle scan nothing.
//!
//! For example, the family of `app.log` may have the members `app.log.1`, `app.log.2.gz` and `old/app.log.3.gz`.
//! Membership depends only on names. A member in a subdirectory, or with a name such as `app.1.log`, may also belong to
//! another program, and is marked as ambiguous unless the watch selects it.
//!
//! `rotations.rs` uses the families to find bytes that were rotated away before they were counted.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ffi::{OsStr, OsString};
use std::fs::Metadata;
use std::path::{Path, PathBuf};

use crate::files::binary::{has_binary_start, has_early_nul};
use crate::files::file::{FileId, HEAD_BYTES, Stamp, bytes_at};
use crate::files::gzip::unpacked_head;
use crate::files::open_files::open_if_same;
use crate::files::watched;
use crate::scan::archives::Key;
use crate::scan::history::CLOCK_MARGIN_MS;
use crate::scan::listings::{Depth, Listings};
use crate::scan::names::{
    DatedName, Naming, base_name, dated_log_path, day_end_ms, has_archive_name, possible_logs, unpacked_name,
};
use crate::scan::new_archives::ListedArchive;
use crate::scan::tailer::{Tailer, is_new};
use crate::scan::walk::{Directory, FoundFile, Walk};
use crate::spool::state::{AgentState, FileEntry};

/// One of this many scans looks for a growing file such as `app.1.log`, although its directory has not changed.
const WORKER_SEARCH_EVERY: u64 = 12;
/// Maximum number of times that a directory is listed, if it keeps changing.
const MAX_LISTINGS: usize = 3;

/// A file whose name suggests that it was rotated from a log.
#[derive(Debug)]
pub(super) struct Member {
    pub(super) id: FileId,
    pub(super) path: PathBuf,
    pub(super) stamp: Stamp,
    pub(super) is_archive: bool,
    pub(super) naming: Naming,
    /// True if its name or its directory may also be another program's.
    pub(super) is_ambiguous: bool,
}

impl Member {
    pub(super) fn key(&self) -> Key {
        (self.id, self.stamp.created_ms())
    }

    /// Returns true if it was unpacked from an archive.
    pub(super) fn is_unpacked(&self) -> bool {
        !self.is_archive && self.stamp.has_inherited_time()
    }

    /// Returns the beginning of its unpacked content, or `None` if that cannot be read.
    pub(super) fn head(&self) -> Option<Vec<u8>> {
        let file = match open_if_same(self.id, &self.path).ok()? {
            Some(file) => file,
            // Another rotation may have renumbered it since it was listed.
            None => {
                let (path, _) = Listings::default().find(&self.path, self.id, Depth::SameDirectory)?;
                open_if_same(self.id, &path).ok()??
            }
        };
        if self.is_archive {
            unpacked_head(&file).ok()
        } else {
            bytes_at(&file, 0, self.stamp.size.min(HEAD_BYTES)).ok()?
        }
    }
}

/// A log with its rotated files.
#[derive(Debug)]
pub(super) struct Family {
    /// The watched path, which need not exist.
    pub(super) log: PathBuf,
    /// The path that the members are named after. It differs from `log` if that is a link.
    pub(super) target: PathBuf,
    pub(super) watch: usize,
    /// The file that is at the log's path now.
    pub(super) live: Option<FoundFile>,
    /// The rotated files, from the oldest to the newest.
    pub(super) members: Vec<Member>,
}

impl Family {
    /// Returns true if the live file is text with NUL bytes, which an earlier version of the agent has listed as binary.
    pub(super) fn is_text_with_nuls(&self) -> bool {
        let head = self.live.as_ref().and_then(|live| {
            let file = open_if_same(live.id, &live.path).ok()??;
            bytes_at(&file, 0, live.stamp.size.min(HEAD_BYTES)).ok()?
        });
        head.is_some_and(|head| has_early_nul(&head) && !has_binary_start(&head))
    }
}

/// The logs that exist, or that the state knows. The indexes are built on first use.
pub(super) struct Logs<'a> {
    state: &'a AgentState,
    files: &'a [FoundFile],
    live: OnceCell<HashMap<&'a OsStr, &'a FoundFile>>,
    entries: OnceCell<HashMap<OsString, Vec<FileId>>>,
    by_base_name: OnceCell<HashMap<OsString, Vec<&'a Path>>>,
}

impl<'a> Logs<'a> {
    pub(super) const fn new(state: &'a AgentState, files: &'a [FoundFile]) -> Logs<'a> {
        Logs { state, files, live: OnceCell::new(), entries: OnceCell::new(), by_base_name: OnceCell::new() }
    }

    pub(super) fn live(&self, log: &Path) -> Option<&'a FoundFile> {
        let live = self.live.get_or_init(|| {
            let named = self.files.iter().filter(|found| found.rotated_from.is_none());
            named.map(|found| (found.path.as_os_str(), found)).collect()
        });
        live.get(log.as_os_str()).copied()
    }

    /// Returns the state's entries, including those of deleted and truncated files, that have had the log's path, or
    /// that path with a date in it.
    pub(super) fn entries(&self, log: &Path) -> Vec<(FileId, &'a FileEntry)> {
        let entries = self.entries.get_or_init(|| {
            let mut entries: HashMap<OsString, Vec<FileId>> = HashMap::new();
            for (id, tracked) in &self.state.files {
                let renamed = (tracked.path() != tracked.origin()).then(|| tracked.path().to_owned());
                for path in [Some(tracked.origin().to_owned()), renamed, dated_log_path(tracked.origin())] {
                    let Some(path) = path else { continue };
                    entries.entry(path.into_os_string()).or_default().push(*id);
                }
            }
            entries
        });
        let state = self.state;
        entries.get(log.as_os_str()).into_iter().flatten().map(|id| (*id, &state.files[id])).collect()
    }

    /// Returns the paths of the logs, in any directory, whose names differ from this one only by a date or a rotation
    /// suffix. Archives are left out, so that one dump of a database is no evidence for the next.
    pub(super) fn named_like(&self, log: &Path) -> &[&'a Path] {
        let by_base_name = self.by_base_name.get_or_init(|| {
            let tracked = self.state.files.values().filter(|tracked| !has_archive_name(tracked.path()));
            let mut by_base_name: HashMap<OsString, Vec<&Path>> = HashMap::new();
            for path in tracked.map(FileEntry::origin).chain(self.files.iter().map(FoundFile::source)) {
                by_base_name.entry(base_name(path)).or_default().push(path);
            }
            by_base_name.retain(|name, _| unpacked_name(name).is_none());
            by_base_name
        });
        by_base_name.get(&base_name(log)).map_or(&[], Vec::as_slice)
    }

    /// Returns true if a family's log is known, or one in its directory that differs only by a date or a rotation suffix.
    pub(super) fn has_namesake(&self, family: &Family) -> bool {
        family.live.is_some() || self.named_like(&family.log).iter().any(|log| log.parent() == family.log.parent())
    }

    fn is_known(&self, log: &Path) -> bool {
        self.live(log).is_some() || !self.entries(log).is_empty()
    }
}

/// A directory with logs, and the one that is searched for their rotated files: itself or a subdirectory.
struct Place<'a> {
    home: &'a Path,
    directory: &'a Directory,
    searched: &'a Path,
}

/// The names in a directory, with the metadata of the archives.
type Names = BTreeMap<OsString, Option<Metadata>>;

/// The log that a name belongs to.
struct Owner {
    log: PathBuf,
    target: PathBuf,
    watch: usize,
    naming: Naming,
}

impl Tailer {
    /// Returns the logs that have rotated files in a directory that has changed, and all archives in such directories.
    pub(super) fn families(&self, walk: &Walk, logs: &Logs<'_>, now_ms: u64) -> (Vec<Family>, Vec<ListedArchive>) {
        let has_new_watch = self.watches.iter().any(|watch| is_new(logs.state, watch));
        let mut families = BTreeMap::new();
        let mut archives = Vec::new();
        // A parent comes before its subdirectories, so it has the first claim to their files.
        let mut claimed = BTreeSet::new();

        for (home, directory) in walk.directories.iter().filter(|(_, directory)| directory.is_watched) {
            // The walk already finds plain rotated files such as `app.log.1`. A directory is therefore skipped if it
            // has no archives, no subdirectories and no inner numbers (`app.1.log`), provided that the previous scan
            // was recent and could read everything.
            let is_simple = !directory.has_archives && !directory.has_inner_numbers;
            let skips_home = is_simple && directory.subdirectories.is_empty() && self.history.is_up_to_date(now_ms);
            if skips_home {
                continue;
            }

            let looks_for_workers = directory.has_inner_numbers && self.observations.round % WORKER_SEARCH_EVERY == 1;
            let subdirectories = directory.subdirectories.iter().map(|name| home.join(name));
            for searched in std::iter::once(home.clone()).chain(subdirectories) {
                if has_new_watch || looks_for_workers || self.has_changed(&searched) {
                    let place = Place { home, directory, searched: &searched };
                    let names = list(&searched);
                    self.add_members(&place, &names, logs, &mut claimed, &mut families);
                    if searched == *home {
                        archives.extend(archives_among(home, names));
                    }
                }
            }
        }

        let mut families: Vec<Family> = families.into_values().collect();
        for family in &mut families {
            family.members.sort_by_cached_key(|member| (member.stamp.modified_ns(), member.path.clone()));
        }
        (families, archives)
    }

    fn has_changed(&self, directory: &Path) -> bool {
        let Ok(metadata) = watched::metadata(directory) else { return false };
        let changed_ms = Stamp::from_metadata(&metadata).changed_ms();
        self.history.has_unread_in(directory)
            || self.history.last_read_ms(directory).is_none_or(|read_ms| changed_ms + CLOCK_MARGIN_MS >= read_ms)
    }

    /// Adds each file in the searched directory to the family of the log that it is named after.
    fn add_members(
        &self,
        place: &Place<'_>,
        names: &Names,
        logs: &Logs<'_>,
        claimed: &mut BTreeSet<PathBuf>,
        families: &mut BTreeMap<PathBuf, Family>,
    ) {
        for (name, metadata) in names {
            let owner = self.dated_owner(place, logs, name).or_else(|| self.owner(place, logs, name, names));
            let Some(Owner { log, target, watch, naming }) = owner else { continue };
            let path = place.searched.join(name);
            let unpacked = unpacked_name(name);
            let plain_path = place.searched.join(unpacked.unwrap_or(name));
            let is_in_subdirectory = place.searched != place.home;
            let settings = &self.watches[watch];
            if settings.excludes(&plain_path) || is_in_subdirectory && settings.excludes_name(place.searched) {
                continue;
            }
            let Some(metadata) = metadata.clone().or_else(|| watched::symlink_metadata(&path).ok()) else { continue };
            if !metadata.is_file() || !claimed.insert(path.clone()) {
                continue;
            }

            // Only rotation makes a `Usual` name (`app.log.1`), so it is certain in the log's own directory. A `Loose`
            // name (`app-1.log.gz`) is always ambiguous. Any other file is ambiguous unless the watch selects it.
            let is_selected = naming != Naming::Loose && settings.covers(&plain_path);
            let member = Member {
                id: FileId::from_metadata(&metadata),
                path,
                stamp: Stamp::from_metadata(&metadata),
                is_archive: unpacked.is_some(),
                naming,
                is_ambiguous: !is_selected && (is_in_subdirectory || naming != Naming::Usual),
            };
            let live = logs.live(&log).cloned();
            let family = Family { log: log.clone(), target, watch, live, members: Vec::new() };
            families.entry(log).or_insert(family).members.push(member);
        }
    }

    /// Returns the log of a file with a [`DatedName`]. Such a name may be no more than a date, so the log of another day
    /// must be known in the same directory. A day that ended before the previous scan cannot have been missed. If
    /// its log is unknown, its archive is therefore a copy, or has been compressed again.
    fn dated_owner(&self, place: &Place<'_>, logs: &Logs<'_>, name: &OsStr) -> Option<Owner> {
        if place.searched != place.home {
            return None;
        }
        let plain_name = unpacked_name(name).unwrap_or(name);
        let dated = DatedName::parse(plain_name)?;
        let log = place.home.join(dated.log);

        let is_old = day_end_ms(Path::new(plain_name))? < self.history.family_read_ms(&log)?;
        let plain_path = place.home.join(plain_name);
        let has_neighbor = || logs.named_like(&log).iter().any(|other| other.parent() == Some(place.home));
        let belongs_to_log = logs.is_known(&plain_path) || !is_old && has_neighbor();
        if !belongs_to_log {
            return None;
        }

        let watch = self.watch_index(&plain_path)?;
        Some(Owner { target: log.clone(), log, watch, naming: Naming::Usual })
    }

    /// Returns the log that a file is named after. A known log is preferred to one that a watch would merely select.
    fn owner(&self, place: &Place<'_>, logs: &Logs<'_>, name: &OsStr, names: &Names) -> Option<Owner> {
        let is_in_subdirectory = place.searched != place.home;
        // This is the first candidate that a watch would select, but that neither exists nor is in the agent's state.
        let mut fallback = None;
        for (log_name, naming) in possible_logs(name) {
            // A `Loose` name, such as `app-1.log.gz` for `app.log`, is too weak a match to override the fallback.
            if naming == Naming::Loose && fallback.is_some() {
                break;
            }
            // A subdirectory with a log of this name keeps its own rotated files.
            if is_in_subdirectory && (names.contains_key(&log_name) || logs.is_known(&place.searched.join(&log_name))) {
                return None;
            }

            let target = place.home.join(&log_name);
            // If a watched symbolic link leads to `target`, the log is known by the link's path.
            let link = place.directory.links.get(&log_name).filter(|link| logs.live(link).is_some());
            let log = link.unwrap_or(&target).clone();
            // A program that puts the date into its file's name never writes to the undated path, so the watch may
            // select only the dated name.
            let plain_path = place.home.join(unpacked_name(name).unwrap_or(name));
            let dated_watch = || if naming == Naming::Usual { self.watch_index(&plain_path) } else { None };
            let Some(watch) = self.watch_index(&log).or_else(dated_watch) else { continue };
            // Splunk's license usage logs are parsed elsewhere instead of being measured, so they have no family.
            if self.is_read_elsewhere(&log) || self.watches[watch].excludes(&log) {
                return None;
            }

            let owner = Owner { log, target, watch, naming };
            if logs.is_known(&owner.log) {
                return Some(owner);
            }
            let is_directory = || watched::metadata(&owner.log).is_ok_and(|metadata| metadata.is_dir());
            if fallback.is_none() && !is_in_subdirectory && naming != Naming::Loose && !is_directory() {
                fallback = Some(owner);
            }
        }
        fallback
    }
}

fn archives_among(directory: &Path, names: Names) -> impl Iterator<Item = ListedArchive> {
    names.into_iter().filter_map(|(name, metadata)| {
        let metadata = metadata.filter(Metadata::is_file)?;
        let id = FileId::from_metadata(&metadata);
        Some(ListedArchive { id, path: directory.join(name), stamp: Stamp::from_metadata(&metadata) })
    })
}

/// Lists a directory. This is repeated if it changes meanwhile, because an archive that is renumbered can be missed under
/// both of its names.
fn list(directory: &Path) -> Names {
    let stamp = || watched::metadata(directory).ok().as_ref().map(Stamp::from_metadata);
    let with_metadata = |name: OsString| {
        let metadata = unpacked_name(&name).and_then(|_| watched::symlink_metadata(&directory.join(&name)).ok());
        (name, metadata)
    };

    let mut names = Names::new();
    for _ in 0..MAX_LISTINGS {
        let before = stamp();
        let entries = watched::read_dir(directory).into_iter().flatten().flatten();
        names = entries.map(|entry| with_metadata(entry.file_name())).collect();
        if names.keys().all(|name| unpacked_name(name).is_none()) || stamp() == before {
            break;
        }
    }
    names
}
