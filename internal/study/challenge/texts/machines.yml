title: The fewest machines
summary: Fit tasks of mixed sizes onto as few machines as you can.
situation: >-
  Twelve machines have 4 or 8 CPUs. Eight services arrive one after the other, and each replica reserves between half a
  CPU and two. A machine without a task can be switched off.
question: Can you run all tasks on at most one machine more than the bound?
figure: Machines in use
bound: fewer machines do not have the CPUs and the memory that the tasks reserve, even if you take the largest.
slack: 1
solution: |
  def score(task, node):
      in_use = node.tasks > 0
      return (in_use, node.cpus, -node.free_cpus)
reasons: >-
  Swarm's rule wants the emptiest machine, so it uses them all. This one takes a new machine only if the task fits on
  none that is in use, and then a large one, since that does the work of two. Among equal machines it takes the fullest,
  which keeps the larger gaps for larger tasks. That is called best fit. It cannot always reach the bound: it does not
  know what comes next, and a task cannot be cut in two. `pack` fills machines too, but begins with the small ones.
