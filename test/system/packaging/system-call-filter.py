"""Runs a program under the filters that systemd builds with libseccomp for docs/quorate.service. Arguments: address families, program."""
import ctypes, errno, os, socket, stat, sys

seccomp = ctypes.CDLL("libseccomp.so.2")
seccomp.seccomp_init.restype = ctypes.c_void_p
ALLOW, FAIL_WITH = 0x7FFF0000, 0x50000
EQUAL, NOT_EQUAL, HAS_BITS = 4, 1, 7
context = ctypes.c_void_p(seccomp.seccomp_init(ALLOW))


class Comparison(ctypes.Structure):
    _fields_ = [("argument", ctypes.c_uint), ("how", ctypes.c_int), ("a", ctypes.c_uint64), ("b", ctypes.c_uint64)]


def forbid(call, error, *comparison):
    number = seccomp.seccomp_syscall_resolve_name(call.encode())
    compared = ctypes.byref(Comparison(*comparison))
    assert seccomp.seccomp_rule_add_array(context, FAIL_WITH | error, number, 1 if comparison else 0, compared) == 0


# RestrictAddressFamilies
for family in set(range(64)) - {getattr(socket, name) for name in sys.argv[1].split()}:
    forbid("socket", errno.EAFNOSUPPORT, 0, EQUAL, family)
# RestrictNamespaces
forbid("unshare", errno.EPERM)
forbid("setns", errno.EPERM)
forbid("clone3", errno.ENOSYS)
# LockPersonality
forbid("personality", errno.EPERM, 0, NOT_EQUAL, 0)
# RestrictSUIDSGID
forbid("openat2", errno.ENOSYS)
for call, argument in [("fchmod", 1), ("fchmodat", 2), ("mkdirat", 2)]:
    for bit in [stat.S_ISUID, stat.S_ISGID]:
        forbid(call, errno.EPERM, argument, HAS_BITS, bit, bit)
# ProtectKernelModules, PrivateDevices
for call in ["init_module", "finit_module", "delete_module", "ioperm", "iopl"]:
    forbid(call, errno.EPERM)

assert seccomp.seccomp_load(context) == 0
os.execvp(sys.argv[2], sys.argv[2:])
