/* Declarations shared by the source files of the extension. */

#ifndef CLUSSVC_NATIVE_H
#define CLUSSVC_NATIVE_H

#include <Python.h>

/* Returns a new reference to the type Heartbeats, or NULL with an exception set. */
PyObject *native_heartbeats_type(void);

/* Returns the steady clock (clussvc/system/clock.py). It needs no GIL. */
int64_t native_steady_ns(void);

#endif
