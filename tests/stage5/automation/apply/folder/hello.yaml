jobId: hello
task:
  content: echo hello
