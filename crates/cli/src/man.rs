//! `man`: generates man pages from the help texts.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use clap::Args;
use clap_mangen::Man;
use clap_mangen::roff::{Roff, bold, roman};

use super::{Context, Failure, files, help};

#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  quartermaster man --out-dir /usr/local/share/man/man1")]
pub(super) struct ManPages {
    /// Output directory; existing pages are overwritten
    #[arg(long, value_name = "DIR")]
    out_dir: PathBuf,
}

impl ManPages {
    pub(super) fn run(self, root: clap::Command, context: &Context) -> Result<(), Failure> {
        let dir = &self.out_dir;
        fs::create_dir_all(dir).map_err(|error| Failure::usage(format!("cannot create {}: {error}", dir.display())))?;
        let pages = write_pages(&help::for_man_pages(root), dir)?;
        context.out.say(&format!("wrote {pages} pages to {}", dir.display()));
        Ok(())
    }
}

/// Writes the pages of a command and its subcommands, and returns their number.
fn write_pages(command: &clap::Command, dir: &Path) -> Result<usize, Failure> {
    // The date is left blank to keep builds reproducible.
    let source = concat!("quartermaster ", env!("CARGO_PKG_VERSION"));
    let man = Man::new(command.clone()).date(" ").source(source).manual("Quartermaster");
    let mut page = Vec::new();
    render(command, &man, &mut page).map_err(|error| Failure::failed(format!("{}: {error}", man.get_filename())))?;
    files::write(&dir.join(man.get_filename()), &page)?;

    let mut count = 1;
    for subcommand in command.get_subcommands().filter(|subcommand| !subcommand.is_hide_set()) {
        count += write_pages(subcommand, dir)?;
    }
    Ok(count)
}

fn render(command: &clap::Command, man: &Man, page: &mut dyn Write) -> io::Result<()> {
    man.render_title(page)?;
    // These requests align the text to the left and turn hyphenation off.
    Roff::new().control("ad", ["l"]).control("nh", []).to_writer(page)?;
    man.render_name_section(page)?;
    man.render_synopsis_section(page)?;
    man.render_description_section(page)?;
    if command.has_subcommands() {
        man.render_subcommands_section(page)?;
    }
    man.render_options_section(page)?;

    let mut footer = Roff::new();
    add_text(&mut footer, &help::help_text(command));
    if command.get_name() != "quartermaster" {
        footer
            .control("SH", ["SEE ALSO"])
            .text([bold("quartermaster"), roman("(1), for client options and exit codes")]);
    }
    footer.to_writer(page)
}

/// Converts help text to roff. A line that ends with a colon becomes a heading, and indented lines are kept verbatim.
fn add_text(page: &mut Roff, text: &str) {
    let mut is_verbatim = false;
    for line in text.lines() {
        let is_indented = line.starts_with(' ');
        if is_indented != is_verbatim {
            page.control(if is_indented { "nf" } else { "fi" }, []);
            is_verbatim = is_indented;
        }
        match line.strip_suffix(':') {
            Some(heading) if !is_indented => page.control("SH", [heading.to_uppercase().as_str()]),
            _ if line.is_empty() => page.control("PP", []),
            _ => page.text([roman(line.trim_prefix("  "))]),
        };
    }
    if is_verbatim {
        page.control("fi", []);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn examples_keep_their_lines_and_paragraphs_flow() {
        let mut page = Roff::new();
        add_text(&mut page, "Examples:\n  run --fast\n  .hidden\n\nIt ends\nby itself.");
        let lines = page.to_roff();
        let lines: Vec<&str> = lines.lines().filter(|line| !line.is_empty()).collect();
        assert_eq!(
            lines,
            [".SH EXAMPLES", ".nf", r"run \-\-fast", r"\&.hidden", ".fi", ".PP", "It ends", "by itself."]
        );
    }
}
