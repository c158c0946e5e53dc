//! Other programs that this one runs, with pipes to their standard streams.

use std::ffi::OsString;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::net::unix::pipe::{Receiver, Sender};
use tokio::runtime::Handle;

/// A running program. When this is dropped, the program is killed with all that it has started.
#[derive(Debug)]
pub struct Program {
    /// Its standard input, until it is closed.
    pub input: Option<Sender>,
    pub output: Receiver,
    /// Its stream for errors.
    pub errors: Receiver,
    child: Option<Child>,
    group: Pid,
}

impl Program {
    /// Starts a program in a process group of its own, with these variables and no others. Its pipes
    /// belong to the runtime of the task that calls this.
    pub(crate) fn start(path: &Path, variables: &[(&str, OsString)]) -> io::Result<Self> {
        refuse_if_open_to_all(path)?;
        let mut command = Command::new(path);
        command.env_clear().envs(variables.iter().map(|(name, value)| (*name, value)));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.process_group(0).spawn()?;
        crate::platform::process::prefer_for_oom_kill(child.id());
        let group = Pid::from_child(&child);
        match pipes(&mut child) {
            Ok((input, output, errors)) => {
                Ok(Program { input: Some(input), output, errors, child: Some(child), group })
            }
            Err(error) => {
                _ = kill_process_group(group, Signal::KILL);
                reap(child);
                Err(error)
            }
        }
    }

    /// Asks the program to end (SIGTERM).
    pub fn terminate(&self) {
        // It may have ended already.
        _ = kill_process_group(self.group, Signal::TERM);
    }

    /// Closes the program's input and waits until it has ended. After `limit` it is killed.
    ///
    /// # Errors
    /// Nobody can tell how it ended.
    pub async fn wait(mut self, limit: Duration) -> io::Result<ExitStatus> {
        self.input = None;
        let Some(mut child) = self.child.take() else {
            return Err(io::Error::other("the process has exited"));
        };
        let mut ended = Handle::current().spawn_blocking(move || child.wait());
        let ended = match tokio::time::timeout(limit, &mut ended).await {
            Ok(ended) => ended,
            Err(_) => {
                _ = kill_process_group(self.group, Signal::KILL);
                ended.await
            }
        };
        ended.map_err(io::Error::other)?
    }
}

/// Whoever may change a program, or put another one in its place, could do all that this process may.
fn refuse_if_open_to_all(path: &Path) -> io::Result<()> {
    for path in [Some(path), path.parent()].into_iter().flatten() {
        if !path.as_os_str().is_empty() && std::fs::metadata(path)?.permissions().mode() & 2 != 0 {
            let text = format!("{} is world-writable; fix it with chmod o-w", path.display());
            return Err(io::Error::new(io::ErrorKind::PermissionDenied, text));
        }
    }
    Ok(())
}

fn pipes(child: &mut Child) -> io::Result<(Sender, Receiver, Receiver)> {
    let missing = || io::Error::other("the child process has no pipe for its standard streams");
    let input = OwnedFd::from(child.stdin.take().ok_or_else(missing)?);
    let output = OwnedFd::from(child.stdout.take().ok_or_else(missing)?);
    let errors = OwnedFd::from(child.stderr.take().ok_or_else(missing)?);
    Ok((
        Sender::from_owned_fd(input)?,
        Receiver::from_owned_fd(output)?,
        Receiver::from_owned_fd(errors)?,
    ))
}

impl Drop for Program {
    fn drop(&mut self) {
        // What it has started may still be there when it has ended itself.
        _ = kill_process_group(self.group, Signal::KILL);
        if let Some(child) = self.child.take() {
            reap(child);
        }
    }
}

/// Hears of a program's end, without which it stays in the list of processes.
fn reap(mut child: Child) {
    match Handle::try_current() {
        Ok(runtime) => drop(runtime.spawn_blocking(move || child.wait())),
        Err(_) => _ = child.wait(),
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;
    use crate::{Env, OsOptions};

    /// A test that takes longer fails instead of hanging.
    const TIMEOUT: Duration = Duration::from_secs(60);

    fn with_shell<F: Future>(work: impl FnOnce(Env, Program) -> F) -> F::Output {
        let env = Env::os(&OsOptions::default()).expect("threads start");
        env.block_on(async {
            let variables = [("LEVEL", OsString::from("7"))];
            let program = env.run_program(Path::new("/bin/sh"), &variables).expect("it starts");
            let result = tokio::time::timeout(TIMEOUT, work(env.clone(), program)).await;
            result.expect("the test finishes in time")
        })
    }

    #[test]
    fn a_program_answers_and_tells_how_it_ended() {
        with_shell(|_, mut shell| async move {
            let input = shell.input.as_mut().expect("it is open");
            input.write_all(b"echo $LEVEL $HOME; echo no >&2; exit 3\n").await.expect("it reads");
            let (mut output, mut errors) = (String::new(), String::new());
            shell.output.read_to_string(&mut output).await.expect("it writes");
            shell.errors.read_to_string(&mut errors).await.expect("it writes");
            assert_eq!((&*output, &*errors), ("7\n", "no\n"));
            let status = shell.wait(TIMEOUT).await.expect("it ends");
            assert_eq!(status.code(), Some(3));
        });
    }

    #[test]
    fn what_everybody_may_change_does_not_run() {
        let env = Env::os(&OsOptions::default()).expect("threads start");
        let folder = crate::TempDir::new().expect("a folder");
        let path = folder.path().join("open.sh");
        std::fs::write(&path, "#!/bin/sh\n").expect("it is written");
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o777))
            .expect("it may run");
        let error = env.block_on(async { env.run_program(&path, &[]).expect_err("it is open") });
        assert_eq!(error.kind(), io::ErrorKind::PermissionDenied);
    }

    #[test]
    fn a_dropped_program_ends_with_all_that_it_started() {
        with_shell(|env, mut shell| async move {
            let input = shell.input.as_mut().expect("it is open");
            input.write_all(b"sleep 300 &\necho $!\nwait\n").await.expect("it reads");
            let mut output = [0; 20];
            let count = shell.output.read(&mut output).await.expect("it writes");
            let sleeper = String::from_utf8_lossy(&output[..count]).trim().parse::<u32>();
            let sleeper = sleeper.expect("a process");
            let runs = |it: crate::Process| it.id == sleeper && it.words == ["sleep", "300"];
            // The forked shell may not have called exec yet.
            while !env.processes().into_iter().any(runs) {
                tokio::task::yield_now().await;
            }
            drop(shell);
            while env.processes().into_iter().any(runs) {
                tokio::task::yield_now().await;
            }
        });
    }
}
