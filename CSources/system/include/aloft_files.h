// File operations of Linux that Swift's Glibc module doesn't export. Any thread.
#ifndef ALOFT_FILES_H
#define ALOFT_FILES_H

// The creation time of a file, as a line without its end: `born 1766249632.518220391`. Empty where
// the file system has none.
#define ALOFT__FILE_BORN 48
void aloft__file_birth(int fd, char line[ALOFT__FILE_BORN]);

// Exchanges the names of two files or directories, in one step. Returns 0 or a negative errno
// value.
int aloft__file_exchange(const char *path, const char *other);

// Takes an exclusive lock, as flock does without waiting. A forked child doesn't keep it.
int aloft__file_lock(int descriptor);

// Closes a descriptor that was passed to aloft__file_lock.
void aloft__file_close_locked(int descriptor);

#endif
