//! Reads the steps of a page from its `console` blocks and its comments.
//! `docs/contributing/manual.md` describes the format.

use std::iter::Peekable;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// A command that the reader types, and the lines of its output that the page shows.
    Typed {
        command: String,
        shown: Vec<String>,
    },
    File {
        name: String,
        content: String,
    },
    Setup(String),
    Background(String),
    Until(String),
}

/// The purpose of a fenced block, according to the comment before it.
enum Block {
    Plain,
    File(String),
    Skipped,
}

pub(super) fn parse(page: &str) -> Vec<Step> {
    let mut steps = Vec::new();
    let mut next_block = Block::Plain;
    let mut lines = page.lines();
    while let Some(line) = lines.next() {
        if let Some(start) = line.trim().strip_prefix("<!--") {
            let mut comment = start.to_owned();
            while !comment.ends_with("-->") {
                append_line(&mut comment, &mut lines);
            }

            let Some((kind, argument)) = comment.trim_end_matches("-->").split_once(':') else { continue };
            let argument = argument.trim().to_owned();
            match kind.trim() {
                "file" => next_block = Block::File(argument),
                "needs" => next_block = Block::Skipped,
                "setup" => steps.push(Step::Setup(argument)),
                "background" => steps.push(Step::Background(argument)),
                "until" => steps.push(Step::Until(argument)),
                other => panic!("unknown instruction `{other}`"),
            }
        } else if let Some(language) = line.trim().strip_prefix("```") {
            // A block in a list is indented.
            let indent = &line[..line.len() - line.trim_start().len()];
            let body = lines.by_ref().take_while(|line| line.trim() != "```");
            let body: Vec<&str> = body.map(|line| line.trim_prefix(indent)).collect();

            match std::mem::replace(&mut next_block, Block::Plain) {
                Block::File(name) => steps.push(Step::File { name, content: body.join("\n") + "\n" }),
                Block::Plain if language == "console" => steps.extend(transcript(body.into_iter().peekable())),
                Block::Plain | Block::Skipped => {}
            }
        }
    }
    steps
}

fn transcript<'a>(mut lines: Peekable<impl Iterator<Item = &'a str>>) -> Vec<Step> {
    let mut steps = Vec::new();
    while let Some(line) = lines.next() {
        let mut command = line.strip_prefix("$ ").unwrap_or_else(|| panic!("expected a command: {line}")).to_owned();
        while command.ends_with('\\') {
            append_line(&mut command, &mut lines);
        }
        if let Some(end) = end_of_here_document(&command) {
            while !command.ends_with(&end) {
                append_line(&mut command, &mut lines);
            }
        }

        let output = std::iter::from_fn(|| lines.next_if(|line| !line.starts_with("$ ")));
        let shown = output.filter(|line| !line.is_empty()).map(str::to_owned).collect();
        steps.push(Step::Typed { command, shown });
    }
    steps
}

fn end_of_here_document(command: &str) -> Option<String> {
    let word = command.split_once("<<")?.1.split_whitespace().next()?;
    Some(format!("\n{}", word.trim_matches(['\'', '"'])))
}

fn append_line<'a>(text: &mut String, lines: &mut impl Iterator<Item = &'a str>) {
    let line = lines.next().unwrap_or_else(|| panic!("unexpected end after: {text}"));
    text.push('\n');
    text.push_str(line);
}

#[test]
fn comments_and_blocks_become_steps() {
    let page = "
<!-- setup: a -->
<!-- needs: Slurm -->
```console
$ sbatch
```
<!-- file: b.toml -->
```toml
c = 1
```
1. Type:
   ```console
   $ d \\
     e
   f
   $ cat <<'END'
   $ g
   END
   ```
```sh
h
```";
    let expected = [
        Step::Setup("a".into()),
        Step::File { name: "b.toml".into(), content: "c = 1\n".into() },
        Step::Typed { command: "d \\\n  e".into(), shown: vec!["f".into()] },
        Step::Typed { command: "cat <<'END'\n$ g\nEND".into(), shown: Vec::new() },
    ];
    assert_eq!(parse(page), expected);
}
