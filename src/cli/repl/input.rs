//! Reads the REPL's input: with a line editor on a terminal, and otherwise line by line.

use std::io::{self, IsTerminal as _};
use std::path::PathBuf;
use std::time::Duration;
use std::{env, fs, mem, thread};

use anyhow::Context as _;
use rustyline::completion::Completer;
use rustyline::config::{Behavior, CompletionType, Config};
use rustyline::error::ReadlineError;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::history::DefaultHistory;
use rustyline::validate::Validator;
use rustyline::{Editor, Helper};
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use unicode_width::UnicodeWidthStr as _;

use super::ReplLanguage;
use super::client::Client;
use super::commands::is_command;
use super::completion::complete;
use crate::cli::project::is_unfinished;
use crate::cli::project::python_syntax::{Ending, continues_block, ending};
use crate::cli::table::single_line;

const HISTORY_ENTRIES_MAX: usize = 1000;
/// The editor accepts no keys while it waits for completions.
const COMPLETION_TIMEOUT: Duration = Duration::from_secs(5);

/// One complete input, or `None` at the end.
type Entry = anyhow::Result<Option<String>>;

/// Reads on its own thread, because reading blocks. The thread ends when this is dropped.
pub struct InputReader {
    requests: mpsc::Sender<(String, ReplLanguage)>,
    entries: mpsc::Receiver<Entry>,
}

impl InputReader {
    /// Starts the thread. It leaves the terminal alone between reads, so that Ctrl-C sends a signal during a run.
    pub fn start(client: Client) -> Self {
        let (requests, mut sessions) = mpsc::channel::<(String, ReplLanguage)>(1);
        let (sender, entries) = mpsc::channel::<Entry>(1);
        let helper = EditorHelper {
            client,
            runtime: Handle::current(),
            session: String::new(),
            language: ReplLanguage::default(),
        };
        thread::spawn(move || {
            let mut editor = io::stdin().is_terminal().then(|| LineEditor::new(helper));
            let mut lookahead = String::new();
            while let Some((session, language)) = sessions.blocking_recv() {
                let entry = match &mut editor {
                    Some(Ok(editor)) => editor.read(session, language),
                    Some(Err(error)) => Err(anyhow::anyhow!("can't use the terminal: {error}")),
                    None => read_piped(language, &mut lookahead),
                };
                if sender.blocking_send(entry).is_err() {
                    break;
                }
            }
        });
        Self { requests, entries }
    }

    /// Reads the next input for `session`.
    pub(super) async fn read(&mut self, session: &str, language: ReplLanguage) -> Entry {
        self.requests.send((session.to_owned(), language)).await?;
        self.entries
            .recv()
            .await
            .context("the line editor has stopped")?
    }
}

fn ending_of(text: &str, language: ReplLanguage) -> Ending {
    match language {
        _ if is_command(text) => Ending::Complete,
        ReplLanguage::Python => ending(text),
        ReplLanguage::JavaScript if is_unfinished(text) => Ending::Open,
        ReplLanguage::JavaScript => Ending::Complete,
    }
}

/// Whether the terminal asks for another line.
fn needs_more_lines(text: &str, language: ReplLanguage) -> bool {
    match ending_of(text, language) {
        Ending::Complete => false,
        Ending::Block => !text.trim_end_matches([' ', '\t']).ends_with('\n'),
        // Two empty lines submit code that only looks unfinished.
        Ending::Open => !text.ends_with("\n\n"),
    }
}

/// A block in a piped file can contain empty lines, so only the next statement ends it. `lookahead` holds that line.
fn read_piped(language: ReplLanguage, lookahead: &mut String) -> Entry {
    let mut text = mem::take(lookahead);
    loop {
        let ending = ending_of(&text, language);
        if ending == Ending::Complete && !text.is_empty() {
            return Ok(Some(text));
        }
        let bytes = io::stdin()
            .read_line(lookahead)
            .context("can't read standard input")?;
        if bytes == 0 || (ending == Ending::Block && !continues_block(lookahead)) {
            return Ok((!text.is_empty()).then_some(text));
        }
        text += &mem::take(lookahead);
    }
}

struct LineEditor {
    editor: Editor<EditorHelper, DefaultHistory>,
    history_file: Option<PathBuf>,
}

impl LineEditor {
    fn new(helper: EditorHelper) -> rustyline::Result<Self> {
        let config = Config::builder()
            .max_history_size(HISTORY_ENTRIES_MAX)?
            .history_ignore_space(true)
            .completion_type(CompletionType::List)
            .behavior(Behavior::PreferTerm)
            .build();
        let mut editor = Editor::<EditorHelper, DefaultHistory>::with_config(config)?;
        editor.set_helper(Some(helper));
        let history_file = history_file();
        if let Some(file) = history_file.as_ref().filter(|file| file.exists())
            && let Err(error) = editor.load_history(file)
        {
            eprintln!("mcp-v8: can't read {}: {error}", file.display());
        }
        Ok(Self {
            editor,
            history_file,
        })
    }

    /// Reads until the code is complete, and adds it to the history as one entry.
    fn read_lines(&mut self, prompt: &str, language: ReplLanguage) -> rustyline::Result<String> {
        let continuation = format!("{:>width$}", "... ", width = prompt.width());
        let mut text = self.editor.readline(prompt)?;
        while needs_more_lines(&text, language) {
            match self.editor.readline(continuation.as_str()) {
                Ok(line) => text = format!("{text}\n{line}"),
                Err(ReadlineError::Eof) => break,
                Err(error) => return Err(error),
            }
        }
        self.editor.add_history_entry(text.trim_end())?;
        Ok(text)
    }

    fn read(&mut self, session: String, language: ReplLanguage) -> Entry {
        let arrow = if language == ReplLanguage::Python {
            ">>>"
        } else {
            ">"
        };
        let prompt = format!("{}{arrow} ", single_line(&session));
        if let Some(helper) = self.editor.helper_mut() {
            helper.session = session;
            helper.language = language;
        }
        let text = match self.read_lines(&prompt, language) {
            Ok(text) => text,
            Err(ReadlineError::Eof) => return Ok(None),
            Err(ReadlineError::Interrupted) => {
                eprintln!("(To exit, press Ctrl-D or type .exit)");
                String::new()
            }
            // A local session would be lost if a stray byte ended the REPL.
            Err(ReadlineError::Io(error)) if error.kind() == io::ErrorKind::InvalidData => {
                eprintln!("mcp-v8: the input is not valid UTF-8");
                String::new()
            }
            Err(error) => return Err(error).context("can't read from the terminal"),
        };
        if let Some(file) = self.history_file.take() {
            match self.editor.append_history(&file) {
                Ok(()) => self.history_file = Some(file),
                Err(error) => eprintln!("mcp-v8: can't write {}: {error}", file.display()),
            }
        }
        Ok(Some(text))
    }
}

/// The history's path, after creating its directory. Without a writable home directory, the history is not saved.
fn history_file() -> Option<PathBuf> {
    let absolute = |name: &str| {
        env::var_os(name)
            .map(PathBuf::from)
            .filter(|path| path.is_absolute())
    };
    let state = absolute("XDG_STATE_HOME").or_else(|| Some(absolute("HOME")?.join(".local/state")));
    let directory = state?.join("mcp-v8");
    fs::create_dir_all(&directory).ok()?;
    Some(directory.join("repl_history"))
}

struct EditorHelper {
    client: Client,
    runtime: Handle,
    session: String,
    language: ReplLanguage,
}

impl Completer for EditorHelper {
    type Candidate = String;

    fn complete(
        &self,
        line: &str,
        cursor: usize,
        _: &rustyline::Context<'_>,
    ) -> rustyline::Result<(usize, Vec<String>)> {
        let found = self.runtime.block_on(async {
            let found = complete(&self.client, &self.session, self.language, &line[..cursor]);
            tokio::time::timeout(COMPLETION_TIMEOUT, Box::pin(found)).await
        });
        Ok(found.unwrap_or_default())
    }
}

impl Validator for EditorHelper {}

impl Hinter for EditorHelper {
    type Hint = String;
}

impl Highlighter for EditorHelper {}

impl Helper for EditorHelper {}
