//! Parked worker processes, which fork on the node's orders: zygotes and the processes of sessions.

use std::io::{self, IoSliceMut};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::time::Duration;

use process_image::PageSet;
use process_image::worker_process::send_handoff;
use rustix::net::{
    AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, recvmsg, send, socketpair,
};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use worker_protocol::{ORDER_TO_CONTINUE, ORDER_TO_FORK, Role};

use super::Process;
use super::child::{Child, PendingChild};

/// Delay before a failed fork is retried.
pub const FORK_RETRY_DELAY: Duration = Duration::from_millis(20);

/// A parked process, which only waits for orders to fork.
#[derive(Debug)]
pub struct ParkedProcess {
    process: Process,
    orders: AsyncFd<OwnedFd>,
    handoff: OwnedFd,
    /// The active sandbox layers, which its forks inherit.
    layers: u32,
    /// The channel of its last run, if another run can reuse it.
    channel: Option<PendingChild>,
}

/// An event from a parked process.
#[derive(Debug)]
pub enum ParkedEvent {
    /// A fork failed with this `errno`. The order must be sent again.
    ForkFailed(i32),
    /// The process has exited.
    Ended,
}

/// The node's ends of the sockets that control a parked process.
#[derive(Debug)]
pub struct ControlSockets {
    handoff: OwnedFd,
    orders: OwnedFd,
}

/// A requested fork that will itself park and take orders.
pub struct PendingParkableChild {
    forking: PendingChild,
    sockets: ControlSockets,
    layers: u32,
}

/// A process that handles one frame and then parks.
pub struct ParkableChild {
    /// The process with its channel.
    pub child: Child,
    sockets: ControlSockets,
    layers: u32,
}

impl ControlSockets {
    /// Creates the sockets and returns them with the worker's ends: the hand-off socket and the order socket.
    pub fn pair() -> io::Result<(Self, [OwnedFd; 2])> {
        let pair = || {
            socketpair(
                AddressFamily::UNIX,
                SocketType::SEQPACKET,
                SocketFlags::CLOEXEC,
                None,
            )
        };
        let (handoff, worker_handoff) = pair()?;
        let (orders, worker_orders) = pair()?;
        for socket in [&handoff, &orders] {
            rustix::io::ioctl_fionbio(socket, true)?;
        }
        Ok((Self { handoff, orders }, [worker_handoff, worker_orders]))
    }

    /// Sends a process the descriptors for its role.
    pub fn send_descriptors(
        &self,
        role: Role,
        layers: u32,
        descriptors: &[BorrowedFd<'_>],
    ) -> io::Result<()> {
        send_handoff(&self.handoff, role, layers, descriptors, &PageSet::new())
    }
}

impl ParkedProcess {
    /// Wraps a process that is parked at the other end of these sockets.
    pub fn new(process: Process, sockets: ControlSockets, layers: u32) -> io::Result<Self> {
        // SAFETY: the descriptor is owned here and stays open until it is dropped.
        let orders = unsafe { AsyncFd::register(sockets.orders) }?;
        Ok(Self {
            process,
            orders,
            handoff: sockets.handoff,
            layers,
            channel: None,
        })
    }

    /// The parked process.
    pub fn process(&self) -> &Process {
        &self.process
    }

    /// Orders a fork for one run. The child reads its end of a new channel from the hand-off socket, so the parent
    /// never has to read or write memory. If `likely` is empty, the child prefaults the base image's usual pages.
    pub fn fork_run(&self, role: Role, likely: &PageSet) -> io::Result<PendingChild> {
        let (forking, channel) = PendingChild::pair()?;
        self.send_descriptors(role, &[channel.as_fd()], likely)?;
        self.order()?;
        Ok(forking)
    }

    /// Orders a fork that loads an image and then parks.
    pub fn fork_into(&self, image: BorrowedFd<'_>) -> io::Result<PendingParkableChild> {
        self.fork(Role::Enter, Some(image), &PageSet::new())
    }

    /// Orders a fork that parks after its run. `likely` lists the pages that it will probably write, for prefaulting.
    pub fn fork_parkable(&self, likely: &PageSet) -> io::Result<PendingParkableChild> {
        self.fork(Role::Line, None, likely)
    }

    fn fork(
        &self,
        role: Role,
        image: Option<BorrowedFd<'_>>,
        likely: &PageSet,
    ) -> io::Result<PendingParkableChild> {
        let (forking, channel) = PendingChild::pair()?;
        let (sockets, [handoff, orders]) = ControlSockets::pair()?;
        let mut descriptors = vec![channel.as_fd(), handoff.as_fd(), orders.as_fd()];
        descriptors.extend(image);
        self.send_descriptors(role, &descriptors, likely)?;
        self.order()?;
        Ok(PendingParkableChild {
            forking,
            sockets,
            layers: self.layers,
        })
    }

    /// Sends the descriptors for a fork that is about to be ordered.
    pub fn send_descriptors(
        &self,
        role: Role,
        descriptors: &[BorrowedFd<'_>],
        likely: &PageSet,
    ) -> io::Result<()> {
        send_handoff(&self.handoff, role, self.layers, descriptors, likely)
    }

    /// Sends only the fork order. The descriptors must have been sent already.
    pub fn order(&self) -> io::Result<()> {
        send(self.orders.get_ref(), ORDER_TO_FORK, SendFlags::NOSIGNAL)?;
        Ok(())
    }

    /// Whether the process has a channel that another run can reuse.
    pub fn can_resume(&self) -> bool {
        self.channel.is_some()
    }

    /// Orders the process to take the next frame itself, as a fork would. Call [`Self::into_resumed`] next.
    pub fn order_resume(&self) -> io::Result<()> {
        self.send_descriptors(Role::Again, &[], &PageSet::new())?;
        send(
            self.orders.get_ref(),
            ORDER_TO_CONTINUE,
            SendFlags::NOSIGNAL,
        )?;
        Ok(())
    }

    /// Converts the resumed process into a child that is ready for a frame.
    ///
    /// # Panics
    /// If [`Self::can_resume`] is false.
    pub fn into_resumed(mut self) -> ParkableChild {
        self.process.reset_cpu_clock();
        ParkableChild {
            child: self
                .channel
                .expect("the channel is reusable")
                .started(self.process),
            sockets: ControlSockets {
                handoff: self.handoff,
                orders: self.orders.into_inner(),
            },
            layers: self.layers,
        }
    }

    /// Waits for the next event from the process.
    pub async fn next_event(&self) -> ParkedEvent {
        let mut message = [0; 1];
        let received = self
            .orders
            .async_io(Interest::READABLE, |socket| {
                let mut parts = [IoSliceMut::new(&mut message)];
                let mut none = rustix::net::RecvAncillaryBuffer::default();
                Ok(recvmsg(socket, &mut parts, &mut none, RecvFlags::empty())?.bytes)
            })
            .await;
        match received {
            Ok(1) => ParkedEvent::ForkFailed(i32::from(message[0])),
            _ => ParkedEvent::Ended,
        }
    }

    /// Returns the process, to be killed and reaped.
    pub fn into_process(self) -> Process {
        self.process
    }
}

impl PendingParkableChild {
    /// Waits until the process has taken its channel, without opening a handle to it.
    #[cfg(test)]
    pub async fn wait_until_ready(&self) {
        self.forking
            .ready_pid()
            .await
            .expect("the fork should report ready");
    }

    /// Waits for the process to report that it is ready.
    pub async fn ready(self) -> io::Result<ParkableChild> {
        Ok(ParkableChild {
            child: self.forking.ready(0).await?,
            sockets: self.sockets,
            layers: self.layers,
        })
    }
}

impl ParkableChild {
    /// Converts the child once it has parked.
    pub fn into_parked(self) -> io::Result<ParkedProcess> {
        let (process, channel) = self.child.into_parts();
        let line = ParkedProcess::new(process, self.sockets, self.layers)?;
        Ok(ParkedProcess { channel, ..line })
    }
}
