/* Keeps a static glibc from loading the modules that /etc/nsswitch.conf names.
 *
 * The static program is copied into other images. Their modules, such as `systemd` or `myhostname`, bring a second libc into
 * the process, and the lookup of a user or a host then crashes it. `files` and `dns` are part of glibc itself. */

#include <nss.h>

#if !__GLIBC_PREREQ(2, 34)
#error "the static program needs glibc 2.34 or newer: in older ones, `files` and `dns` are modules, too"
#endif

/* Runs before main. build.sh looks for its name. */
__attribute__((constructor)) void belfry_restrict_lookups(void) {
    __nss_configure_lookup("passwd", "files");
    __nss_configure_lookup("group", "files");
    __nss_configure_lookup("initgroups", "files");
    __nss_configure_lookup("hosts", "files dns");
}
