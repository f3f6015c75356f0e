"""What follows from a timeline: the page, the faults for warnings, down time, and whether a client may stop."""
