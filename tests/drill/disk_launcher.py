"""The C source of the launcher that gives one program a disk which can be slowed and filled. See `disks`."""

SOURCE = r"""
/* disk FILE PROGRAM [ARGUMENT]...

   Runs PROGRAM with a seccomp filter that reports each sync and each write to a second process, which lets it go on,
   delays it or refuses it. The kernel does this, so it works for every program, linked statically or not.

   FILE holds the milliseconds by which a sync is late, or -1 for a full disk. Without FILE the disk is as it is. */
#define _GNU_SOURCE
#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <poll.h>
#include <pthread.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

static const int REPORTED[] = {
    SYS_fsync, SYS_fdatasync, SYS_write, SYS_pwrite64, SYS_writev, SYS_pwritev, SYS_fallocate};
enum { COUNT = sizeof REPORTED / sizeof *REPORTED };

static const char *told_by;
static int listener;

static long told(void) {
    FILE *file = fopen(told_by, "re");
    long number = 0;
    if (!file) return 0;
    if (fscanf(file, "%ld", &number) != 1) number = 0;
    fclose(file);
    return number;
}

/* Standard streams are the log of the program, which is on another disk. */
static int is_file(const struct seccomp_notif *call) {
    char path[64];
    struct stat status;
    int descriptor = (int)call->data.args[0];
    snprintf(path, sizeof path, "/proc/%u/fd/%d", call->pid, descriptor);
    return descriptor > 2 && !stat(path, &status) && S_ISREG(status.st_mode);
}

/* A program that has ended meanwhile needs no answer. */
static void answer(__u64 id, int error) {
    struct seccomp_notif_resp response = {.id = id, .error = -error};
    if (!error) response.flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE;
    ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &response);
}

struct late { __u64 id; long milliseconds; };

static void *answer_late(void *argument) {
    struct late *late = argument;
    struct timespec pause = {late->milliseconds / 1000, late->milliseconds % 1000 * 1000000L};
    nanosleep(&pause, NULL);
    answer(late->id, 0);
    free(late);
    return NULL;
}

static void decide(const struct seccomp_notif *call) {
    long number = told();
    int is_sync = call->data.nr == SYS_fsync || call->data.nr == SYS_fdatasync;
    struct late *late;
    pthread_t thread;
    if (is_sync && number > 0 && (late = malloc(sizeof *late))) {
        *late = (struct late){call->id, number};
        if (!pthread_create(&thread, NULL, answer_late, late)) {
            pthread_detach(thread);
            return;
        }
        free(late);
    }
    answer(call->id, !is_sync && number < 0 && is_file(call) ? ENOSPC : 0);
}

static void supervise(void) {
    struct pollfd waiting = {.fd = listener, .events = POLLIN};
    struct seccomp_notif call;
    for (;;) {
        if (poll(&waiting, 1, -1) < 0 && errno != EINTR) return;
        if (waiting.revents & POLLIN) {
            memset(&call, 0, sizeof call);
            if (!ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call)) decide(&call);
        } else if (waiting.revents & POLLHUP) {
            return; /* nobody is left who has the filter */
        }
    }
}

static int install(void) {
    struct sock_filter filter[COUNT + 3];
    struct sock_fprog program = {COUNT + 3, filter};
    int place = 0;
    filter[place++] = (struct sock_filter)BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr));
    for (int each = 0; each < COUNT; each++)
        filter[place++] = (struct sock_filter)BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, REPORTED[each], COUNT - each, 0);
    filter[place++] = (struct sock_filter)BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW);
    filter[place++] = (struct sock_filter)BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF);
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)) return -1;
    return (int)syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_NEW_LISTENER, &program);
}

/* Passes a descriptor to the other end; with -1 receives one. */
static int pass(int end, int descriptor) {
    char byte = 0, space[CMSG_SPACE(sizeof(int))] = {0};
    struct iovec data = {&byte, 1};
    struct msghdr message = {
        .msg_iov = &data, .msg_iovlen = 1, .msg_control = space, .msg_controllen = sizeof space};
    struct cmsghdr *head = CMSG_FIRSTHDR(&message);
    if (descriptor < 0) {
        if (recvmsg(end, &message, MSG_CMSG_CLOEXEC) <= 0 || !(head = CMSG_FIRSTHDR(&message))) return -1;
        memcpy(&descriptor, CMSG_DATA(head), sizeof descriptor);
        return descriptor;
    }
    *head = (struct cmsghdr){CMSG_LEN(sizeof(int)), SOL_SOCKET, SCM_RIGHTS};
    memcpy(CMSG_DATA(head), &descriptor, sizeof descriptor);
    return sendmsg(end, &message, 0) < 0 ? -1 : 0;
}

int main(int count, char **arguments) {
    int ends[2];
    if (count < 3) return 2;
    told_by = arguments[1];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends)) return perror("disk: socketpair"), 1;
    pid_t child = fork();
    if (child < 0) return perror("disk: fork"), 1;
    if (!child) {
        /* A grandchild supervises: the program is to have no child that it does not know. */
        if (fork()) _exit(0);
        close(ends[0]);
        for (int standard = 0; standard < 3; standard++) close(standard);
        listener = pass(ends[1], -1);
        if (listener >= 0) supervise();
        _exit(0);
    }
    waitpid(child, NULL, 0);
    close(ends[1]);
    listener = install();
    if (listener < 0) return perror("disk: seccomp"), 1;
    if (pass(ends[0], listener)) return 1;
    close(listener);
    execvp(arguments[2], arguments + 2);
    return perror(arguments[2]), 1;
}
"""
