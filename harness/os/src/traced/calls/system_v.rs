//! The semaphores, message queues and shared memory of System V. Linux keeps them, and each call is tried with `IPC_NOWAIT`.

use std::mem::offset_of;

use libc::{IPC_NOWAIT, msqid_ds, sembuf, semid_ds, shmid_ds};
use rustix::io::Errno;

use crate::threads::{Key, Reason};
use crate::traced::{Blocked, Call, Next, Outcome, Plain, Rule, bytes_of, rules};

pub(super) const RULES: &[Rule] = rules![
    SYS_semop(Int, Hex, Int) => |call, _| change_semaphores(call, 0),
    SYS_semtimedop(Int, Hex, Int, Hex) => |call, _| change_semaphores(call, call.arguments[3]),
    SYS_msgsnd(Int, Hex, Size, Flags) => |call, _| move_message(call, 3),
    SYS_msgrcv(Int, Hex, Size, Size, Flags) => |call, _| move_message(call, 4),
    SYS_semctl(Int, Int, Int) => |call, _| control(call, 2, SEMAPHORE_TIMES),
    SYS_msgctl(Int, Int) => |call, _| control(call, 1, QUEUE_TIMES),
    SYS_shmctl(Int, Int) => |call, _| control(call, 1, MEMORY_TIMES),
];

fn change_semaphores(call: &mut Call<'_>, timeout: u64) -> Outcome {
    let [id, address, count, ..] = call.arguments;
    if count as u32 > OPERATIONS_MAX {
        return Err(Errno::TOOBIG);
    }
    let mut operations: Vec<sembuf> = call.memory.read_list(address, count as u32 as usize)?;
    let deadline = call.deadline_after(call.memory.read_timespec(timeout)?);
    let may_wait = operations.iter().any(|it| it.sem_op <= 0 && i32::from(it.sem_flg) & IPC_NOWAIT == 0);

    operations.iter_mut().for_each(|it| it.sem_flg |= IPC_NOWAIT as i16);
    let copy = call.scratch(&Vec::from_iter(operations.iter().flat_map(bytes_of).copied()));
    let result = call.perform_as(libc::SYS_semop, &[id, copy, count]);
    conclude(call, result, may_wait, deadline)
}

fn move_message(call: &mut Call<'_>, flags_index: usize) -> Outcome {
    let mut arguments = call.arguments;
    arguments[flags_index] |= IPC_NOWAIT as u64;
    let result = call.perform_as(call.number, &arguments);
    conclude(call, result, call.int(flags_index) & IPC_NOWAIT == 0, None)
}

fn conclude(
    call: &mut Call<'_>,
    result: Result<u64, Errno>,
    may_wait: bool,
    deadline: Option<u64>,
) -> Outcome {
    match result {
        Err(Errno::AGAIN | Errno::NOMSG) if may_wait && !call.is_past(deadline) => {
            let blocked = Blocked::new(Reason::Lock, vec![Key::SystemV]).until(deadline).never_restarted();
            let is_of_semaphore = [libc::SYS_semop, libc::SYS_semtimedop].contains(&call.number);
            Ok(if is_of_semaphore { blocked.failing_after_stop() } else { blocked }.into())
        }
        // The id was valid before the wait.
        Err(Errno::INVAL) if call.has_waited() => Err(Errno::IDRM),
        result => result.inspect(|_| call.wake(Key::SystemV)).map(Next::Done),
    }
}

/// The argument after the command may get a status, which has real times at these offsets.
fn control(call: &mut Call<'_>, command_index: usize, times: &[usize]) -> Outcome {
    let result = call.perform()?;
    if call.int(command_index) != libc::IPC_STAT {
        call.wake(Key::SystemV);
        return Ok(Next::Done(result));
    }

    for offset in times {
        let address = call.arguments[command_index + 1] + *offset as u64;
        // Zero means "never", by which programs tell whether a semaphore has been initialised.
        if call.memory.read::<u64>(address)? != 0 {
            call.memory.write(address, &call.wall(call.machine).as_secs())?;
        }
    }
    Ok(Next::Done(result))
}

// SAFETY: it has three integers of one size.
unsafe impl Plain for sembuf {}

/// `SEMOPM` in a new namespace.
const OPERATIONS_MAX: u32 = 500;
const SEMAPHORE_TIMES: &[usize] = &[offset_of!(semid_ds, sem_otime), offset_of!(semid_ds, sem_ctime)];
const QUEUE_TIMES: &[usize] =
    &[offset_of!(msqid_ds, msg_stime), offset_of!(msqid_ds, msg_rtime), offset_of!(msqid_ds, msg_ctime)];
const MEMORY_TIMES: &[usize] =
    &[offset_of!(shmid_ds, shm_atime), offset_of!(shmid_ds, shm_dtime), offset_of!(shmid_ds, shm_ctime)];
