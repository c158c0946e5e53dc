//! The environment of one node.

use std::ffi::OsString;
use std::io;
use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::Sleep;

use crate::erased::{self, AnyFuture, AnyOutput, AnyWork, MainFuture, erase};
use crate::executor::{Executor, Kind};
use crate::memory::NodeMemory;
use crate::open_files;
use crate::processes::{self, Process};
use crate::program::Program;
#[cfg(feature = "sim")]
use crate::sim::{self, SimProcess};
use crate::task::{Blocking, Task, TaskHandle};
use crate::termination::{self, Termination};
use crate::threads::OsThreads;
use crate::usage::{self, Usage};
use crate::{AllowedHosts, Clock, Files, Instant, Network, Random};

/// A node's only access to the outside world: clock, random numbers, files, network, threads and
/// timers. Cheap to clone; clones are the same environment.
#[derive(Clone, Debug)]
pub struct Env(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    /// Ticks are whole seconds after this time.
    started: Instant,
    clock: Clock,
    random: Random,
    files: Files,
    network: Network,
    memory: Arc<NodeMemory>,
    tasks: Arc<Tasks>,
    /// The threads of all workers and separate environments that derive from the same environment.
    derived: Arc<Mutex<Vec<Weak<Tasks>>>>,
    /// The name of the first task on the control runtime that panicked.
    broken: watch::Sender<Option<&'static str>>,
}

#[derive(Debug)]
enum Tasks {
    Os(OsThreads),
    #[cfg(feature = "sim")]
    Sim(Arc<SimProcess>),
}

/// The maximum number of threads in the machine's environment.
#[derive(Clone, Debug)]
pub struct OsOptions {
    /// The worker threads of the control runtime; at least 1.
    pub control_threads: usize,
    /// The maximum size of the pool for blocking work. Its threads exist only while they are
    /// needed.
    pub blocking_threads: usize,
}

impl Default for OsOptions {
    /// Returns a quarter of the cores for the control runtime, and 16 threads for blocking work.
    fn default() -> Self {
        Self { control_threads: crate::cores().div_ceil(4), blocking_threads: 16 }
    }
}

impl Env {
    /// Creates the machine's real environment.
    ///
    /// # Errors
    /// A thread or an event queue cannot be created.
    pub fn os(options: &OsOptions) -> io::Result<Self> {
        Ok(Self::on_threads(OsThreads::start(options)?))
    }

    /// Creates the machine's real environment on the caller's runtime, which needs I/O and time
    /// enabled. It starts no thread, and [`shutdown`](Self::shutdown) leaves that runtime alone.
    #[must_use]
    pub fn on_runtime(runtime: Handle) -> Self {
        Self::on_threads(OsThreads::borrowed(runtime))
    }

    /// Calls [`on_runtime`](Self::on_runtime) with the runtime of the calling task.
    ///
    /// # Errors
    /// The caller is not inside a Tokio runtime.
    pub fn current() -> io::Result<Self> {
        Handle::try_current().map(Self::on_runtime).map_err(io::Error::other)
    }

    fn on_threads(threads: OsThreads) -> Self {
        let tasks = Tasks::Os(threads);
        let (clock, random, files) = (Clock::os(), Random::os(), Files::os());
        let network = Network::os();
        let broken = watch::Sender::new(None);
        Self(Arc::new(Inner {
            started: clock.now(),
            clock,
            random,
            files,
            network,
            memory: Arc::default(),
            tasks: tasks.into(),
            derived: Arc::default(),
            broken,
        }))
    }

    /// Creates a simulated environment with a single node, with virtual time and a seed. For
    /// several nodes, faults and restarts see [`Sim`](crate::Sim).
    #[must_use]
    #[cfg(feature = "sim")]
    pub fn sim(seed: u64) -> Self {
        sim::lone_node(seed).start()
    }

    #[cfg(feature = "sim")]
    pub(crate) fn of_process(
        clock: Clock,
        random: Random,
        files: Files,
        network: Network,
        process: Arc<SimProcess>,
    ) -> Self {
        let (tasks, broken) = (Tasks::Sim(process), watch::Sender::new(None));
        Self(Arc::new(Inner {
            started: clock.now(),
            clock,
            random,
            files,
            network,
            memory: Arc::default(),
            tasks: tasks.into(),
            derived: Arc::default(),
            broken,
        }))
    }

    #[must_use]
    pub fn clock(&self) -> &Clock {
        &self.0.clock
    }

    #[must_use]
    pub fn random(&self) -> &Random {
        &self.0.random
    }

    #[must_use]
    pub fn files(&self) -> &Files {
        &self.0.files
    }

    #[must_use]
    pub fn network(&self) -> &Network {
        &self.0.network
    }

    /// Returns the current monotonic time.
    #[must_use]
    pub fn now(&self) -> Instant {
        self.0.clock.now()
    }

    /// Returns a timer for the task that awaits it. Must be called within a task.
    pub fn sleep(&self, duration: Duration) -> Sleep {
        tokio::time::sleep(duration)
    }

    /// Returns a timer for the task that awaits it. Must be called within a task.
    pub fn sleep_until(&self, deadline: Instant) -> Sleep {
        tokio::time::sleep_until(deadline)
    }

    /// Returns when periodic work is due next, at most `period` from now. A period of whole seconds
    /// is shortened by less than a second, so that all such timers expire together and wake an idle
    /// thread only once. Not for timeouts, which must not expire early.
    #[must_use]
    pub fn next_tick(&self, period: Duration) -> Instant {
        let now = self.now();
        if period.is_zero() || period.subsec_nanos() != 0 {
            return now + period;
        }
        self.0.started + Duration::from_secs((now - self.0.started).as_secs()) + period
    }

    /// Sleeps until the [next tick](Self::next_tick). Must be called within a task.
    pub fn tick(&self, period: Duration) -> Sleep {
        self.sleep_until(self.next_tick(period))
    }

    /// Runs the program's main future on the calling thread. In a simulation, everything else runs
    /// on this thread, too. Tasks that are still running at the end are not stopped: see
    /// [`shutdown`](Self::shutdown).
    pub fn block_on<F: Future>(&self, main: F) -> F::Output {
        erased::run(main, &|main| self.block_on_erased(main))
    }

    fn block_on_erased(&self, main: MainFuture<'_>) {
        match &*self.0.tasks {
            Tasks::Os(threads) => threads.control().block_on(main),
            #[cfg(feature = "sim")]
            Tasks::Sim(process) => process.block_on(main),
        }
    }

    /// Starts a task on the control runtime, for everything but connections: coordinators, the
    /// controller, timers, HTTP. [`task_panicked`](Self::task_panicked) reports its panics.
    pub fn spawn<F>(&self, name: &'static str, future: F) -> Task<F::Output>
    where
        F: Future<Output: Send + 'static> + Send + 'static,
    {
        Task::new(name, self.spawn_erased(name, erase(future)))
    }

    fn spawn_erased(&self, name: &'static str, future: AnyFuture) -> TaskHandle {
        let reporter = PanicReporter { name, broken: self.0.broken.clone() };
        let future = async move {
            let _reporter = reporter;
            future.await
        };
        match &*self.0.tasks {
            Tasks::Os(threads) => TaskHandle::Tokio(threads.control().spawn(future)),
            #[cfg(feature = "sim")]
            Tasks::Sim(process) => TaskHandle::Tokio(process.spawn(future)),
        }
    }

    /// Waits until a task of the control runtime panics, and returns its name. The rest of a server
    /// needs each of these tasks, so it should stop.
    pub async fn task_panicked(&self) -> &'static str {
        let mut broken = self.0.broken.subscribe();
        loop {
            if let Some(name) = *broken.borrow_and_update() {
                return name;
            }
            // This value holds the sender, so the channel stays open.
            _ = broken.changed().await;
        }
    }

    /// Runs blocking work, such as fsync, recovery or a name lookup, on a pool of limited size. In
    /// a simulation it runs as a task on the only thread. The work starts even if nobody awaits the
    /// result.
    pub fn blocking<F, T>(&self, work: F) -> Blocking<T>
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send + 'static,
    {
        Blocking::new(self.blocking_erased(Box::new(move || -> AnyOutput { Box::new(work()) })))
    }

    /// Pauses [blocking work](Self::blocking) until `deadline`. In a simulation it returns at once,
    /// since such work takes no time there.
    pub fn pause_blocking_until(&self, deadline: Instant) {
        match &*self.0.tasks {
            Tasks::Os(_) => {
                std::thread::park_timeout(deadline.saturating_duration_since(self.now()))
            }
            #[cfg(feature = "sim")]
            Tasks::Sim(_) => {}
        }
    }

    fn blocking_erased(&self, work: AnyWork) -> JoinHandle<AnyOutput> {
        match &*self.0.tasks {
            Tasks::Os(threads) => threads.control().spawn_blocking(work),
            #[cfg(feature = "sim")]
            Tasks::Sim(process) => process.blocking(work),
        }
    }

    /// Starts a group of `count` data threads. A simulation has only one thread, so it returns one
    /// executor for any `count`.
    ///
    /// # Errors
    /// A thread or an event queue cannot be created.
    pub fn data_threads(&self, count: usize) -> io::Result<Vec<Executor>> {
        match &*self.0.tasks {
            Tasks::Os(threads) => {
                let queues = threads.start_data_threads(count.max(1))?;
                Ok(queues.into_iter().map(|queue| Executor(Kind::Data(queue))).collect())
            }
            #[cfg(feature = "sim")]
            Tasks::Sim(process) => Ok(vec![Executor(Kind::Sim(Arc::clone(process)))]),
        }
    }

    /// Starts a thread for long work that may block at any point, such as compaction: its tasks
    /// need not be asynchronous. The thread has a lower priority than others. It ends after the
    /// result is dropped, the next time its task waits. In a simulation this is the only thread.
    ///
    /// # Errors
    /// A thread or an event queue cannot be created.
    pub fn worker(&self, name: &str) -> io::Result<Worker> {
        let thread = self.derive_threads(&|| OsThreads::start_separate(name, false))?;
        let executor = Executor(match &*thread {
            Tasks::Os(thread) => Kind::Worker(thread.control().clone()),
            #[cfg(feature = "sim")]
            Tasks::Sim(process) => Kind::Sim(Arc::clone(process)),
        });
        Ok(Worker { executor, _thread: thread })
    }

    /// Returns an environment for a part of this program that may fail without the others, such as
    /// a registry of schemas beside a broker. Clock, files and network are the same. Its tasks run
    /// on a thread of their own with low priority, and only its own
    /// [`task_panicked`](Self::task_panicked) reports their panics. The thread ends with
    /// [`shutdown`](Self::shutdown). In a simulation it is the only thread.
    ///
    /// # Errors
    /// A thread or an event queue cannot be created.
    pub fn separate(&self, name: &str) -> io::Result<Self> {
        self.on_own_threads(&|| OsThreads::start_separate(name, false))
    }

    /// Does the same as [`separate`](Self::separate), but the thread has the priority of the one
    /// that calls this: for parts that are what the program is there for.
    ///
    /// # Errors
    /// A thread or an event queue cannot be created.
    pub fn separate_equal(&self, name: &str) -> io::Result<Self> {
        self.on_own_threads(&|| OsThreads::start_separate(name, true))
    }

    /// Whether its tasks run on threads of their own, and not on the node's control runtime.
    #[must_use]
    pub fn is_separate(&self) -> bool {
        let own = Arc::as_ptr(&self.0.tasks);
        self.0.derived.lock().iter().any(|tasks| std::ptr::eq(tasks.as_ptr(), own))
    }

    /// Returns the same environment with a network that connects only to `hosts`. Errors name the
    /// `setting` that lists them. This does not restrict a library that opens its own sockets.
    #[must_use]
    pub fn restricted(&self, hosts: AllowedHosts, setting: &'static str) -> Self {
        Self(Arc::new(Inner {
            started: self.0.started,
            clock: self.0.clock.clone(),
            random: self.0.random.clone(),
            files: self.0.files.clone(),
            network: self.0.network.restricted(hosts, setting),
            memory: Arc::clone(&self.0.memory),
            tasks: Arc::clone(&self.0.tasks),
            derived: Arc::clone(&self.0.derived),
            broken: self.0.broken.clone(),
        }))
    }

    fn derive_threads(&self, start: &dyn Fn() -> io::Result<OsThreads>) -> io::Result<Arc<Tasks>> {
        let tasks = Arc::new(match &*self.0.tasks {
            // A new thread inherits the priority of the one that starts it.
            Tasks::Os(_) => Tasks::Os(start()?),
            #[cfg(feature = "sim")]
            Tasks::Sim(process) => Tasks::Sim(Arc::clone(process)),
        });
        let mut derived = self.0.derived.lock();
        derived.retain(|tasks| tasks.strong_count() > 0);
        derived.push(Arc::downgrade(&tasks));
        Ok(tasks)
    }

    pub(crate) fn on_own_threads(
        &self,
        start: &dyn Fn() -> io::Result<OsThreads>,
    ) -> io::Result<Self> {
        Ok(Self(Arc::new(Inner {
            started: self.0.started,
            clock: self.0.clock.clone(),
            random: self.0.random.clone(),
            files: self.0.files.clone(),
            network: self.0.network.clone(),
            memory: Arc::clone(&self.0.memory),
            tasks: self.derive_threads(start)?,
            derived: Arc::clone(&self.0.derived),
            broken: watch::Sender::new(None),
        })))
    }

    /// Unmaps the pages of the executable, so that only those that are used again stay resident.
    /// They remain in the page cache.
    ///
    /// # Errors
    /// `/proc` is not mounted, or the pages are locked.
    pub fn release_executable_pages(&self) -> io::Result<()> {
        match &*self.0.tasks {
            Tasks::Os(_) => crate::platform::executable::release_pages(),
            #[cfg(feature = "sim")]
            Tasks::Sim(_) => Ok(()),
        }
    }

    /// Lets waiting threads use the processor. Long work must call this regularly: a kernel may let
    /// a thread use its time slice of several milliseconds before it runs a thread that serves
    /// requests.
    pub fn give_way(&self) {
        match &*self.0.tasks {
            Tasks::Os(_) => std::thread::yield_now(),
            #[cfg(feature = "sim")]
            Tasks::Sim(_) => {}
        }
    }

    pub(crate) fn node_memory(&self) -> &Arc<NodeMemory> {
        &self.0.memory
    }

    /// Raises the limit of open files and connections as far as the system allows, and returns it.
    #[must_use]
    pub fn raise_open_files_limit(&self) -> u64 {
        match &*self.0.tasks {
            Tasks::Os(_) => open_files::raise(),
            #[cfg(feature = "sim")]
            Tasks::Sim(_) => u64::MAX,
        }
    }

    /// Returns the resources that the process has used so far; zeros in a simulation. Reads files
    /// of the kernel.
    #[must_use]
    pub fn usage(&self) -> Usage {
        match &*self.0.tasks {
            Tasks::Os(_) => usage::os(),
            #[cfg(feature = "sim")]
            Tasks::Sim(_) => Usage::default(),
        }
    }

    /// Returns the other processes of this machine that this user may see; none in a simulation.
    #[must_use]
    pub fn processes(&self) -> Vec<Process> {
        match &*self.0.tasks {
            Tasks::Os(_) => processes::all(),
            #[cfg(feature = "sim")]
            Tasks::Sim(_) => Vec::new(),
        }
    }

    /// Starts another program, with these variables of the environment and no others. This must be
    /// called within a task.
    ///
    /// # Errors
    /// It does not start. In a simulation there are no other programs.
    pub fn run_program(&self, path: &Path, variables: &[(&str, OsString)]) -> io::Result<Program> {
        match &*self.0.tasks {
            Tasks::Os(_) => Program::start(path, variables),
            #[cfg(feature = "sim")]
            Tasks::Sim(_) => Err(io::ErrorKind::Unsupported.into()),
        }
    }

    /// Tells whether everything runs on one simulated thread.
    #[must_use]
    pub fn is_sim(&self) -> bool {
        !matches!(*self.0.tasks, Tasks::Os(_))
    }

    /// Waits for a request to end the process: SIGTERM, SIGINT, or the simulation's
    /// `SimNode::terminate`. Before the first call these signals kill the
    /// process at once, as usual.
    ///
    /// # Errors
    /// The signal handlers cannot be installed.
    pub async fn termination(&self) -> io::Result<Termination> {
        match &*self.0.tasks {
            Tasks::Os(_) => termination::signal().await,
            #[cfg(feature = "sim")]
            Tasks::Sim(process) => Ok(process.terminated().await),
        }
    }

    /// Ends all tasks and threads that were started here. Tasks are dropped where they wait;
    /// threads get at most `timeout` to end. Must not be called within a task. This is not needed
    /// before the process ends.
    pub fn shutdown(&self, timeout: Duration) {
        self.0.tasks.shutdown(timeout);
    }

    /// Like [`shutdown`](Self::shutdown), but also ends all [workers](Self::worker) and
    /// [separate](Self::separate) environments, as the end of the process would.
    pub fn kill(&self, timeout: Duration) {
        let end_derived = || {
            // All are held first: a thread whose owner is dropped would end without being awaited.
            let derived = std::mem::take(&mut *self.0.derived.lock());
            let threads: Vec<_> = derived.iter().filter_map(Weak::upgrade).collect();
            threads.iter().for_each(|thread| thread.shutdown(timeout));
        };
        // These end first, or they would see their owners go and stop in order.
        end_derived();
        self.shutdown(timeout);
        end_derived();
    }
}

impl Tasks {
    fn shutdown(&self, timeout: Duration) {
        match self {
            Tasks::Os(threads) => threads.shutdown(timeout),
            #[cfg(feature = "sim")]
            Tasks::Sim(process) => process.abort_tasks(),
        }
    }
}

/// Reports a panic: its `drop` checks whether the task panicked.
struct PanicReporter {
    name: &'static str,
    broken: watch::Sender<Option<&'static str>>,
}

impl Drop for PanicReporter {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.broken.send_if_modified(|broken| broken.replace(self.name).is_none());
        }
    }
}

/// A thread for blocking work, from [`Env::worker`]. It ends when this is dropped.
#[derive(Debug)]
pub struct Worker {
    executor: Executor,
    _thread: Arc<Tasks>,
}

impl Worker {
    /// Starts a task on this thread.
    pub fn spawn<F>(&self, name: &'static str, future: F) -> Task<F::Output>
    where
        F: Future<Output: Send + 'static> + Send + 'static,
    {
        self.executor.spawn(name, future)
    }
}
