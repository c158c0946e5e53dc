//! Tells systemd how the node is, where it was started by it (`Type=notify`, `WatchdogSec`).

use std::io;
#[cfg(target_os = "linux")]
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::pin::pin;
use std::time::Duration;

use env::{Env, Usage};

/// How often the progress of a start or a stop is measured.
const LOOK_EVERY: Duration = Duration::from_secs(10);
/// How long systemd waits for the next message about a start or a stop.
const EXTENSION: Duration = Duration::from_mins(5);

/// The socket of systemd; `None` if systemd did not start this process.
#[derive(Debug)]
pub(crate) struct Systemd {
    socket: Option<UnixDatagram>,
    watchdog: Option<Duration>,
}

impl Systemd {
    /// Reads the environment variables of sd_notify(3).
    pub(crate) fn from_environment() -> Self {
        let socket = std::env::var("NOTIFY_SOCKET").ok().filter(|path| !path.is_empty());
        let socket = socket.and_then(|path| match connect(&path) {
            Ok(socket) => Some(socket),
            Err(error) => {
                tracing::warn!("cannot open the systemd notification socket {path}: {error}");
                None
            }
        });
        let of_this_process = match std::env::var("WATCHDOG_PID") {
            Ok(pid) => pid == std::process::id().to_string(),
            Err(_) => true,
        };
        let period = std::env::var("WATCHDOG_USEC").ok().and_then(|micros| micros.parse().ok());
        let watchdog = period.filter(|micros| *micros > 0 && of_this_process);
        Self { socket, watchdog: watchdog.map(Duration::from_micros) }
    }

    /// Reports that the node serves.
    pub(crate) fn ready(&self, status: &str) {
        self.tell(&format!("READY=1\nSTATUS={status}"));
    }

    /// Reports that the node stops.
    pub(crate) fn stopping(&self) {
        self.tell("STOPPING=1");
    }

    /// Reports that the node is alive.
    pub(crate) fn alive(&self) {
        self.tell("WATCHDOG=1");
    }

    /// Returns how often to report that the node is alive: twice in the time after which systemd
    /// restarts it.
    pub(crate) fn period(&self) -> Option<Duration> {
        self.socket.as_ref().and(self.watchdog).map(|watchdog| watchdog / 2)
    }

    /// Waits for a start or a stop. While it makes progress, systemd waits longer than
    /// `TimeoutStartSec` and `TimeoutStopSec`: the recovery of large logs may take hours, and would
    /// begin again if systemd killed the node.
    pub(crate) async fn wait_for<T>(&self, env: &Env, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        let mut before = env.usage();
        self.extend();
        loop {
            tokio::select! {
                biased;
                done = &mut work => return done,
                () = env.sleep(LOOK_EVERY) => {}
            }
            let now = env.usage();
            if has_worked(&before, &now) {
                self.extend();
            }
            before = now;
        }
    }

    fn extend(&self) {
        self.tell(&format!("EXTEND_TIMEOUT_USEC={}", EXTENSION.as_micros()));
    }

    fn tell(&self, words: &str) {
        // The node works without systemd as well.
        if let Some(socket) = &self.socket
            && let Err(error) = socket.send(words.as_bytes())
        {
            tracing::debug!("could not notify systemd: {error}");
        }
    }
}

/// Whether the process has used a disk, or more of a processor than this measurement needs.
fn has_worked(before: &Usage, now: &Usage) -> bool {
    let bytes = |usage: &Usage| usage.disk_read_bytes.saturating_add(usage.disk_write_bytes);
    bytes(now) > bytes(before) || now.cpu.saturating_sub(before.cpu) > LOOK_EVERY / 20
}

/// Connects to a socket by its path, or by its abstract name after an `@`.
fn connect(path: &str) -> io::Result<UnixDatagram> {
    let address = match path.strip_prefix('@') {
        #[cfg(target_os = "linux")]
        Some(name) => SocketAddr::from_abstract_name(name)?,
        #[cfg(not(target_os = "linux"))]
        Some(_) => return Err(io::ErrorKind::Unsupported.into()),
        None => SocketAddr::from_pathname(path)?,
    };
    let socket = UnixDatagram::unbound()?;
    socket.connect_addr(&address)?;
    socket.set_nonblocking(true)?;
    Ok(socket)
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;

    #[test]
    fn what_is_told_arrives() {
        let name = format!("ottla-test-{}", std::process::id());
        let address = SocketAddr::from_abstract_name(&name).unwrap();
        let listening = UnixDatagram::bind_addr(&address).unwrap();
        let socket = Some(connect(&format!("@{name}")).unwrap());
        let systemd = Systemd { socket, watchdog: Some(Duration::from_secs(8)) };
        assert_eq!(systemd.period(), Some(Duration::from_secs(4)));
        systemd.ready("serves");
        systemd.stopping();
        let mut heard = [0; 64];
        let mut next = || {
            let count = listening.recv(&mut heard).unwrap();
            String::from_utf8(heard[..count].to_vec()).unwrap()
        };
        assert_eq!([next(), next()], ["READY=1\nSTATUS=serves", "STOPPING=1"]);

        // Files are read and nothing else is done for long: the start goes on.
        let usage = |disk_read_bytes, cpu_ms| Usage {
            disk_read_bytes,
            cpu: Duration::from_millis(cpu_ms),
            ..Usage::default()
        };
        assert!(has_worked(&usage(0, 0), &usage(1, 0)));
        assert!(has_worked(&usage(1, 0), &usage(1, 2_000)), "from the page cache");
        assert!(!has_worked(&usage(1, 0), &usage(1, 20)), "it hangs");
        let nobody = Systemd { socket: None, watchdog: Some(Duration::from_secs(8)) };
        assert_eq!(nobody.period(), None);
        nobody.ready("");
    }
}
