//! Hosts for tests of an event loop on real networks: threads that each have a network of their own, joined by virtual
//! cables.
//!
//! They need root, `ip`, and for some tests `tc` and `nft`. If one of these is missing, the test prints that it is
//! skipped.

use std::process::Command;
use std::sync::mpsc::{Sender, channel};
use std::thread::{self, JoinHandle};

use nix::sched::{CloneFlags, unshare};
use nix::unistd::gettid;

type Job = Box<dyn FnOnce() + Send>;

/// A thread with a network of its own, which plays a host. When this value is dropped, the thread and its network end.
pub struct Host {
    /// The id of the host's thread, by which `ip` finds the network of the host.
    network: i32,
    jobs: Option<Sender<Job>>,
    thread: Option<JoinHandle<()>>,
}

impl Host {
    /// Creates several hosts without any network device. If that is not possible, prints the reason and returns `None`.
    pub fn several<const N: usize>(needed: &[&str]) -> Option<[Self; N]> {
        for program in needed {
            if Command::new(program).arg("-V").output().is_err() {
                crate::common::not_run::not_run(&format!("needs {program}"));
                return None;
            }
        }
        let mut hosts = Vec::with_capacity(N);
        for _ in 0..N {
            hosts.push(Self::new()?);
        }
        hosts.try_into().ok()
    }

    fn new() -> Option<Self> {
        let (jobs, to_do) = channel::<Job>();
        let (say, entered) = channel();
        let thread = thread::spawn(move || {
            // Only this thread moves into a new, empty network.
            let entered = unshare(CloneFlags::CLONE_NEWNET).is_ok();
            let _ = say.send(entered.then(|| gettid().as_raw()));
            to_do.into_iter().for_each(|job| job());
        });
        let Some(network) = entered.recv().expect("the thread says how it went") else {
            crate::common::not_run::not_run("only root may have a network of its own");
            return None;
        };
        let host = Self { network, jobs: Some(jobs), thread: Some(thread) };
        host.call("ip link set lo up");
        Some(host)
    }

    /// Runs a job on this host and returns its result.
    pub fn run<T: Send + 'static>(&self, job: impl FnOnce() -> T + Send + 'static) -> T {
        let (say, done) = channel();
        let job = Box::new(move || {
            // The receiver is gone only if the thread that waits has panicked.
            let _ = say.send(job());
        });
        self.jobs.as_ref().expect("the host runs").send(job).expect("the host has not panicked");
        done.recv().expect("the job has not panicked")
    }

    /// Runs a command that must succeed. Words are separated by spaces.
    pub fn call(&self, command: &str) {
        assert!(self.can(command), "{command}");
    }

    /// Runs a command. Returns whether it succeeded.
    pub fn can(&self, command: &str) -> bool {
        let words: Vec<String> = command.split(' ').map(str::to_owned).collect();
        let done = self.run(move || Command::new(&words[0]).args(&words[1..]).output());
        let done = done.unwrap_or_else(|error| panic!("{command}: {error}"));
        if !done.status.success() {
            println!("{command}: {}", String::from_utf8_lossy(&done.stderr));
        }
        done.status.success()
    }

    /// Joins two hosts by a cable. `device` is the name of the network device at both ends. Each address includes its
    /// prefix length.
    pub fn join(&self, other: &Self, device: &str, mtu: u32, addresses: [&[&str]; 2]) {
        self.call(&format!(
            "ip link add {device} mtu {mtu} type veth peer name {device} mtu {mtu} netns {}",
            other.network
        ));
        for (host, addresses) in [self, other].into_iter().zip(addresses) {
            for address in addresses {
                let duplicates = if address.contains(':') { " nodad" } else { "" };
                host.call(&format!("ip addr add {address} dev {device}{duplicates}"));
            }
            host.call(&format!("ip link set {device} up"));
        }
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        drop(self.jobs.take());
        if let Some(thread) = self.thread.take() {
            // A panic on that thread has failed the test already.
            let _ = thread.join();
        }
    }
}
