//! Runs the commands of a layout, which `table.txt` describes.

use std::fs;
use std::io::Write as _;
use std::path::PathBuf;
use std::rc::Rc;

use fastrand::Rng;
use flate2::Compression;
use flate2::write::GzEncoder;
use quartermaster_agent::machine::Machine as _;
use quartermaster_types::api::Timestamp;

use crate::machine::SimulatedMachine;

/// The lines of one `write`, which fill more than the kilobyte that identifies a log.
const DEFAULT_LINES: usize = 20;

/// A program that writes logs, together with the tools that rotate them.
pub(crate) struct Program {
    machine: Rc<SimulatedMachine>,
    root: PathBuf,
    random: Rng,
    /// The bytes that should be billed.
    pub(super) written: u64,
}

impl Program {
    pub(crate) fn new(machine: &Rc<SimulatedMachine>, root: PathBuf) -> Program {
        fs::create_dir_all(&root).expect("a directory");
        Program { machine: machine.clone(), root, random: Rng::with_seed(0), written: 0 }
    }

    pub(crate) fn run(&mut self, command: &str) {
        let number = |text: &str| text.parse::<usize>().expect("a number");
        match command.split_whitespace().collect::<Vec<_>>()[..] {
            ["write", log] => self.write(log, DEFAULT_LINES, "distinct"),
            ["write", log, count] => self.write(log, number(count), "distinct"),
            ["write", log, count, kind] => self.write(log, number(count), kind),
            ["other", file, kind] => {
                let text = self.lines(DEFAULT_LINES, kind);
                self.append(file, text.as_bytes());
            }
            ["again", file, log] => {
                let text = fs::read(self.path(file)).expect("the file exists");
                self.written += text.len() as u64;
                self.append(log, &text);
            }
            ["empty", file] => self.replace(file, b""),
            ["link", target, link] => {
                if self.path(link).is_symlink() {
                    self.machine.remove(&self.path(link));
                }
                std::os::unix::fs::symlink(self.path(target), self.path(link)).expect("a link");
            }
            ["private", directory] => self.machine.set_private(&self.path(directory), true),
            ["shift", pattern, kept] => {
                let name = |number: usize| pattern.replace('#', &number.to_string());
                self.run(&format!("rm {}", name(number(kept))));
                for number in (1..number(kept)).rev().filter(|number| self.root.join(name(*number)).exists()) {
                    self.machine.rename(&self.path(&name(number)), &self.path(&name(number + 1)));
                }
            }
            [tool, pattern, ref arguments @ ..] => {
                for file in self.matching(pattern) {
                    self.run_tool(tool, &file, &arguments.concat().replace('%', &file));
                }
            }
            _ => panic!("invalid command: {command}"),
        }
    }

    fn run_tool(&self, tool: &str, file: &str, target: &str) {
        let content = fs::read(self.path(file)).expect("the file exists");
        let text = String::from_utf8_lossy(&content);
        match tool {
            "rm" => self.machine.remove(&self.path(file)),
            "mv" => self.machine.rename(&self.path(file), &self.path(target)),
            "cp" => self.replace(target, &content),
            "cat" => self.append(target, &content),
            "tail" => {
                let lines: Vec<&str> = text.split_inclusive('\n').collect();
                self.replace(target, lines[lines.len().saturating_sub(50)..].concat().as_bytes());
            }
            "edit" => self.replace(target, text.replacen("GET", "FETCH", 1).as_bytes()),
            "amend" => {
                let (start, end) = text.rsplit_once("GET").expect("a request");
                self.replace(target, format!("{start}PUT{end}").as_bytes());
            }
            "gzip" => self.compress(file, "gz", &gzip(&content)),
            // Only the magic numbers of these formats matter, because the agent does not unpack them.
            "xz" => self.compress(file, "xz", &[b"\xfd7zXZ\0", &content[..]].concat()),
            "zip" => self.append(target, &[b"PK\x03\x04", &content[..]].concat()),
            "pack" => self.append(target, &gzip(&content)),
            "mask" => self.append(target, &gzip(text.replace("192.0.2.17", "x.x.x.x").as_bytes())),
            "tar" => self.append(target, &gzip(format!("{file:\0<257}{:\0<255}{text}", "ustar  ").as_bytes())),
            _ => panic!("invalid tool: {tool}"),
        }
    }

    fn write(&mut self, log: &str, count: usize, kind: &str) {
        let text = self.lines(count, kind);
        self.written += text.len() as u64;
        self.append(log, text.as_bytes());
    }

    fn lines(&mut self, count: usize, kind: &str) -> String {
        let time = Timestamp::from_millis(self.machine.now_ms()).0.format("%F %T").to_string();
        let fields = r#","service":"checkout","region":"eu-west-1","team":"shop""#.repeat(6);
        let line = |number| match kind {
            "distinct" => format!("{time} 192.0.2.17 GET /{:032x}\n", self.random.u128(..)),
            "json" => format!("{{\"time\":\"{time}\",\"id\":\"{:016x}\"{fields}}}\n", self.random.u64(..)),
            "fixed" => format!("option {number:02} has its default value, which is the same on each day\n"),
            "trace" => format!("\tat shop.checkout.Cart.total(Cart.java:{number})\n"),
            "equal" => "the service is still alive, and has nothing else to report\n".to_owned(),
            "binary" => format!("\x06\0\0\0{:032x}\0\0\0\0ssh:notty\0\0\0\0{time}\n", self.random.u128(..)),
            "nul" => format!("{time} fw1 deny tcp /{:032x}\0\n", self.random.u128(..)),
            "fix" => format!("8=FIX.4.4\x0135=D\x0152={time}\x0111={:016x}\x0110=163\x01\n", self.random.u64(..)),
            "utf16" => {
                format!("{time} GET /{:032x}\r\n", self.random.u128(..)).chars().flat_map(|it| [it, '\0']).collect()
            }
            "zeros" => "\0".repeat(100),
            "blank" => "\n".to_owned(),
            _ => panic!("invalid kind of lines: {kind}"),
        };
        (0..count).map(line).collect()
    }

    fn compress(&self, file: &str, extension: &str, packed: &[u8]) {
        let archive = format!("{file}.{extension}");
        self.replace(&archive, packed);
        self.machine.copy_modification_time(&self.path(file), &self.path(&archive));
        self.machine.remove(&self.path(file));
    }

    fn replace(&self, file: &str, bytes: &[u8]) {
        if self.path(file).exists() {
            self.machine.truncate(&self.path(file));
        }
        self.append(file, bytes);
    }

    fn append(&self, file: &str, bytes: &[u8]) {
        let path = self.path(file);
        if !path.exists() {
            self.machine.create(&path);
        }
        self.machine.append(&path, bytes);
    }

    /// Returns the path of a file, after creating its directory.
    fn path(&self, file: &str) -> PathBuf {
        let path = self.root.join(file);
        fs::create_dir_all(path.parent().expect("a directory")).expect("a directory");
        path
    }

    /// Returns the existing files that match, in the order of their names.
    fn matching(&self, pattern: &str) -> Vec<String> {
        let Some((start, end)) = pattern.split_once('*') else {
            return Vec::from_iter(self.root.join(pattern).exists().then(|| pattern.to_owned()));
        };

        let entries = fs::read_dir(&self.root).expect("a directory");
        let names = entries.map(|entry| entry.expect("a file").file_name().to_string_lossy().into_owned());
        let mut names: Vec<String> = names.filter(|name| name.starts_with(start) && name.ends_with(end)).collect();
        names.sort();
        names
    }
}

fn gzip(content: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(content).and_then(|()| encoder.finish()).expect("memory is writable")
}
