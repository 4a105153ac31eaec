"""Code that is sent with a job. The same files give the same archive as in src/jobtype/code/, and so the same version."""
