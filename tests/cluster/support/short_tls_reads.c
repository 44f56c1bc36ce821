/* A library for LD_PRELOAD that makes SSL_read() return at most 1,000 bytes. The rest of a record
 * then stays inside OpenSSL, as it does when kernel TLS joins several records into one read. */
#include <dlfcn.h>
#include <string.h>

int SSL_read(void *ssl, void *to, int len);

int SSL_read(void *ssl, void *to, int len)
{
    int (*real)(void *, void *, int);
    void *symbol = dlsym(RTLD_NEXT, "SSL_read");
    memcpy((void *)&real, (const void *)&symbol, sizeof real);
    return real(ssl, to, len < 1000 ? len : 1000);
}
