//! The commands `completion` and `man-pages`.

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use clap::{Command, Subcommand};
use clap_mangen::Man;
use clap_mangen::roff::{Roff, roman};

use crate::examples::{Documented, notes_and_examples};
use crate::tree;

/// Commands that every program has. Add them with `#[command(flatten)]`.
#[derive(Debug, Subcommand)]
pub enum DocsCommand {
    /// Print the completion script for a shell
    Completion {
        /// The shell
        shell: clap_complete::Shell,
    },
    /// Write a man page for each command
    ManPages {
        /// The directory for the pages; it is created if necessary
        directory: PathBuf,
    },
}

impl DocsCommand {
    /// Runs the command for the program `C`.
    ///
    /// # Errors
    /// If the output cannot be written.
    pub fn run<C: Documented>(&self) -> io::Result<()> {
        let mut program = C::documented();
        match self {
            Self::Completion { shell } => {
                let name = program.get_name().to_owned();
                let mut script = Vec::new();
                clap_complete::generate(*shell, &mut program, name, &mut script);
                io::stdout().write_all(&script)
            }
            Self::ManPages { directory } => write_man_pages(program, directory).map_err(|error| {
                io::Error::new(error.kind(), format!("could not write to {}: {error}", directory.display()))
            }),
        }
    }
}

fn write_man_pages(program: Command, directory: &Path) -> io::Result<()> {
    std::fs::create_dir_all(directory)?;
    let name = program.get_name().to_owned();
    for command in tree::commands(program) {
        // clap_mangen would join the lines of the examples into a paragraph.
        let (notes, examples) = notes_and_examples(&command);
        let man = Man::new(command.after_help(None::<&str>)).source(&name);
        let mut page = Vec::new();
        man.render(&mut page)?;
        let mut end = Roff::new();
        for (heading, text) in [("NOTES", notes), ("EXAMPLES", examples)] {
            if !text.is_empty() {
                end.control("SH", [heading]).control("nf", []).text([roman(text)]).control("fi", []);
            }
        }
        end.to_writer(&mut page)?;
        std::fs::write(directory.join(man.get_filename()), page)?;
    }
    Ok(())
}
