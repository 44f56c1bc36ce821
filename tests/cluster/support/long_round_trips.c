/* With this library in LD_PRELOAD, every TCP connection seems to be on a congested link. */
#include <linux/tcp.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

int getsockopt(int fd, int level, int optname, void *optval, socklen_t *optlen)
{
    int result = (int)syscall(SYS_getsockopt, fd, level, optname, optval, optlen);
    if (!result && level == IPPROTO_TCP && optname == TCP_INFO)
        ((struct tcp_info *)optval)->tcpi_rtt += 500 * 1000;
    return result;
}
